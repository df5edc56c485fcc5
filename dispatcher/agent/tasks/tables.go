package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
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

func namesOf[T named](tables []T) []dispatcher.TableName {
	names := make([]dispatcher.TableName, len(tables))
	for i, t := range tables {
		names[i] = dispatcher.TableName(nameOf(t).Ref())
	}
	return names
}

func without(tables, others []dispatcher.TableName) []dispatcher.TableName {
	return slices.DeleteFunc(tables, func(t dispatcher.TableName) bool { return slices.Contains(others, t) })
}

// listOf names some of the tables. Put it into an error's cause; see fitVerdict.
func listOf(tables []dispatcher.TableName) string {
	names := make([]string, len(tables))
	for i, t := range tables {
		names[i] = t.String()
	}
	return abbreviate(names)
}

func abbreviate(names []string) string {
	if len(names) <= maxListed {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s, and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
}

func listTables(ctx context.Context, source string) (tables []*weirv1.SourceTable, err error) {
	if fsm.HasSlot(source) {
		survey, err := postgres.Survey(ctx, source)
		for _, t := range survey {
			table := sourceTable(t.Table, t.Columns, t.Key)
			table.Reason, table.Detail, table.Partitioned = t.Reason, t.Trouble, t.Partitioned
			for _, child := range t.Children {
				table.Children = append(table.Children, &weirv1.TableRef{Schema: child.Schema, Name: child.Name})
			}
			tables = append(tables, table)
		}
		return tables, err
	}
	if err := checkSourceURI(source); err != nil {
		return nil, err
	}
	survey, err := wal2json.SurveyLog(ctx, source)
	if errors.Is(err, os.ErrNotExist) {
		return nil, reject(taskreason.InvalidSource, "source %s cannot be read", source).
			Because("there is no such file").
			Next("check the path")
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
	case weirv1.Validation_name[int32(task.GetValidation())] == "" || weirv1.StartMode_name[int32(task.GetStartMode())] == "" ||
		weirv1.ExistingRows_name[int32(task.GetExistingRows())] == "":
		return malformed("validation, start_mode or existing_rows has an unknown value")
	case task.GetStartMode() != 0 && !position.IsZero(task.GetStart()):
		return malformed("start and start_mode are both set").Next("set one of them")
	case task.GetExistingRows() != 0 && (!fsm.HasSlot(task.GetSource()) || !copies(task)):
		return malformed("--existing-rows applies only to a copy from a PostgreSQL source").Next("omit it, or omit --start")
	case copyMode(task) == schema.CopyReplace && task.GetSlot() == "" && task.GetStartMode() == 0:
		return malformed("--existing-rows replace needs a new replication slot").Next("omit --start")
	}
	for _, t := range task.GetTables() {
		if min(len(t.GetSplitKeys()), 1)+min(len(t.GetSplitAt()), 1)+int(min(t.GetSplitCount(), 1)) > 1 {
			return malformed("table %s: set only one of split_keys, split_count and split_at", nameOf(t))
		}
	}
	return nil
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

// encodeKeys converts split keys from text to their stored form. With checkOrder, it rejects keys that do not ascend. The
// state machine checks that too, but cannot name the offending key.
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
			return nil, malformed("table %s: key %s does not come after the one before it", nameOf(table), keycode.Describe(key)).
				Next("write the keys in order")
		}
		keys, previous = append(keys, key), key
	}
	return keys, nil
}

// Qualify splits SCHEMA.NAME at its first dot. A name without a schema is in public.
func Qualify(text string) *weirv1.TableRef {
	if schema, name, ok := strings.Cut(text, "."); ok && schema != "" && name != "" {
		return &weirv1.TableRef{Schema: schema, Name: name}
	}
	return &weirv1.TableRef{Schema: "public", Name: text}
}

// needsKeys reports whether a table's split keys have to be computed from the source.
func needsKeys(t *weirv1.TableSpec) bool { return t.GetSplitCount() > 0 || len(t.GetSplitAt()) > 0 }

// copies reports whether the tables of a task begin with a copy, if their source is a database.
func copies(task *weirv1.Task) bool {
	start, _ := position.Decode(task.GetStart())
	return task.GetStartMode() == weirv1.StartMode_START_MODE_COPY || (start.Stage == fsm.StageNone && start.TS > 0)
}
