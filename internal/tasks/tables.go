package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/position"
)

// maxListed is how many of a source's tables an error names.
const maxListed = 20

type named interface {
	GetSchema() string
	GetName() string
}

func nameOf(t named) dispatcher.TableName {
	return dispatcher.TableName{Schema: t.GetSchema(), Name: t.GetName()}
}

func listTables(ctx context.Context, source string) (tables []*weirv1.SourceTable, err error) {
	if fsm.HasSlot(source) {
		survey, err := postgres.Survey(ctx, source)
		for _, t := range survey {
			table := sourceTable(t.Table, t.Columns, t.Key)
			table.Reason, table.Detail = t.Reason, t.Trouble
			tables = append(tables, table)
		}
		return tables, err
	}
	survey, err := wal2json.SurveyLog(ctx, source)
	if errors.Is(err, os.ErrNotExist) {
		return nil, reject(planning.ReasonInvalidSource, "source %s: there is no such file; check the path", source)
	}
	for _, t := range survey.Tables {
		tables = append(tables, sourceTable(t.Table, t.Columns, t.Key))
	}
	return tables, err
}

func sourceTable[K postgres.KeyColumn | wal2json.KeyColumn](name dispatcher.TableName, columns []string, key []K) *weirv1.SourceTable {
	t := &weirv1.SourceTable{Schema: name.Schema, Name: name.Name, Columns: columns}
	for _, k := range key {
		t.KeyColumns = append(t.KeyColumns, postgres.KeyColumn(k).Name)
		t.KeyTypes = append(t.KeyTypes, postgres.KeyColumn(k).Type)
	}
	return t
}

func checkOptions(task *weirv1.Task) error {
	switch {
	case weirv1.Validation_name[int32(task.GetValidation())] == "" || weirv1.StartMode_name[int32(task.GetStartMode())] == "":
		return malformed("validation or start_mode has an unknown value")
	case task.GetStartMode() != 0 && !position.IsZero(task.GetStart()):
		return malformed("start and start_mode are both set; set one of them")
	}
	for _, t := range task.GetTables() {
		if min(len(t.GetSplitKeys()), 1)+min(len(t.GetSplitAt()), 1)+int(min(t.GetSplitCount(), 1)) > 1 {
			return malformed("table %s: set only one of split_keys, split_count and split_at", nameOf(t))
		}
	}
	return nil
}

func planTables(ctx context.Context, task *weirv1.Task) ([]*weirv1.TableSpec, error) {
	if err := checkOptions(task); err != nil {
		return nil, err
	}
	tables, err := listTables(ctx, task.GetSource())
	if err != nil {
		return nil, err
	}
	specs := make([]*weirv1.TableSpec, 0, len(task.GetTables()))
	columns := map[dispatcher.TableName][]string{}
	for _, want := range task.GetTables() {
		name, found := find(want, tables)
		if found == nil && (task.GetValidation() == weirv1.Validation_VALIDATION_STRICT || planning.NeedsKeys(want)) {
			return nil, notFound(task.GetSource(), want, tables)
		}
		if err := checkTable(task, found); err != nil {
			return nil, err
		}
		keys, err := splitKeys(ctx, task, want, found)
		if err != nil {
			return nil, err
		}
		columns[name] = found.GetColumns()
		specs = append(specs, &weirv1.TableSpec{Schema: name.Schema, Name: name.Name, SplitKeys: keys})
	}
	return specs, checkSink(ctx, task, columns)
}

// find looks up a name without a schema in the default schema first, and then as SCHEMA.NAME: a name may contain a dot.
func find(want *weirv1.TableSpec, tables []*weirv1.SourceTable) (dispatcher.TableName, *weirv1.SourceTable) {
	names := []dispatcher.TableName{dispatcher.TableName(nameOf(want).Ref())}
	if want.GetSchema() == "" {
		names = append(names, nameOf(planning.Qualify(want.GetName())))
	}
	for _, name := range names {
		for _, t := range tables {
			if nameOf(t) == name {
				return name, t
			}
		}
	}
	return names[len(names)-1], nil
}

func notFound(source string, want *weirv1.TableSpec, tables []*weirv1.SourceTable) error {
	var names []string
	for _, t := range tables[:min(len(tables), maxListed)] {
		names = append(names, nameOf(t).String())
	}
	if len(tables) > maxListed {
		names = append(names, fmt.Sprintf("and %d more", len(tables)-maxListed))
	}
	advice := "if it will come later, add --unseen (VALIDATION_ALLOW_MISSING in the API)"
	if planning.NeedsKeys(want) {
		advice = "a table can be split once the log holds rows of it, or at key bytes"
	}
	return reject(dispatcher.ReasonUnknownTable, "table %s is not in %s, it holds %s; %s",
		nameOf(want), source, cmp.Or(strings.Join(names, ", "), "none yet"), advice)
}

// checkTable rejects a table that the source cannot deliver completely.
func checkTable(task *weirv1.Task, t *weirv1.SourceTable) error {
	start, err := position.Decode(task.GetStart())
	copies := task.GetStartMode() != weirv1.StartMode_START_MODE_NOW && start.Stage == fsm.StageNone
	if task.GetValidation() == 0 || t.GetReason() == "" || (t.GetReason() == postgres.ReasonRowSecurity && !copies) {
		return err
	}
	return &dispatcher.StopError{Reason: t.GetReason(), Text: t.GetDetail()}
}

func splitKeys(ctx context.Context, task *weirv1.Task, want *weirv1.TableSpec, table *weirv1.SourceTable) (keys [][]byte, err error) {
	var texts []string
	switch source, count := task.GetSource(), int(want.GetSplitCount()); {
	case count > 1 && fsm.HasSlot(source):
		texts, err = postgres.SplitKeys(ctx, source, nameOf(table), count)
	case count > 1:
		texts, err = wal2json.SplitKeys(ctx, source, nameOf(table), count)
	case len(want.GetSplitAt()) > 0:
		texts, err = encodeKeys(want.GetSplitAt(), table, task.GetValidation() != 0)
	default:
		return want.GetSplitKeys(), nil
	}
	for _, text := range texts {
		keys = append(keys, []byte(text))
	}
	return keys, err
}

// encodeKeys leaves the order to the state machine unless checkOrder is set; it can name the offending key.
func encodeKeys(at []*weirv1.Key, table *weirv1.SourceTable, checkOrder bool) (keys []string, err error) {
	previous := ""
	for _, k := range at {
		if (k.GetText() == "") == (len(k.GetValues()) == 0) {
			return nil, malformed("table %s: a split key needs either values or text", nameOf(table))
		}
		quoted := make([]string, len(k.GetValues()))
		for i, value := range k.GetValues() {
			quoted[i] = strconv.Quote(value)
		}
		key, err := keycode.Parse(cmp.Or(k.GetText(), strings.Join(quoted, ",")), table.GetKeyTypes())
		if err != nil {
			return nil, malformed("table %s: %v", nameOf(table), err)
		}
		if checkOrder && key <= previous {
			return nil, malformed("table %s: key %s does not come after the one before it; write the keys in order",
				nameOf(table), keycode.Describe(key))
		}
		keys, previous = append(keys, key), key
	}
	return keys, nil
}
