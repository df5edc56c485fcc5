package changefeed

import (
	"context"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/fsm"
)

// Flags that name tables take comma-separated lists. A comma also introduces the options of a table, and can be part of a split
// key or of a name, so the parser cannot split these flags.

// SplitTableSpecs splits lists of NAME[,split=K][,at=KEY:KEY...]. An option belongs to the name before it.
func SplitTableSpecs(values []string) (specs []string) {
	for _, value := range values {
		parts := cluster.SplitOutside(value, ',')
		specs = append(specs, parts[0])
		for i, part := range parts[1:] {
			// In at=1,2 the user has forgotten the parentheses of a composite key, which parseTable reports.
			continuesKey := strings.HasPrefix(parts[i], "at=") && strings.IndexAny(part, `0123456789"(-`) == 0
			if strings.Contains(part, "=") || continuesKey {
				specs[len(specs)-1] += "," + part
			} else {
				specs = append(specs, strings.TrimSpace(part))
			}
		}
	}
	return specs
}

func hasComma(value string) bool { return strings.Contains(value, ",") }

// SplitNames splits lists of names or patterns. A value stays whole if it matches one of the tables, or makes no sense as a list.
// A backslash escapes a comma.
func SplitNames(values []string, tables []fsm.TableRef) (names []string) {
	for _, value := range values {
		parts := kong.SplitEscaped(value, ',')
		noList := !hasComma(value) || strings.HasSuffix(value, ",") || slices.Contains(parts, "") || slices.Contains(parts, "*")
		if noList || slices.ContainsFunc(tables, func(t fsm.TableRef) bool { return t.Matches(value) }) {
			names = append(names, value)
			continue
		}
		for _, part := range parts {
			names = append(names, strings.TrimSpace(part))
		}
	}
	return names
}

// changefeedTableNames is splitNames for the tables of a changefeed.
func changefeedTableNames(x *call.Call, changefeed string, values []string) ([]string, error) {
	if !slices.ContainsFunc(values, hasComma) {
		return values, nil
	}
	var refs []fsm.TableRef
	err := x.WithClient(func(ctx context.Context, api *client.Client) error {
		tables, err := api.Tables(ctx, changefeed, x.Read())
		for _, t := range tables {
			refs = append(refs, fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
		}
		if call.IsRejected(err) { // the request itself gets that rejection
			return nil
		}
		return err
	})
	return SplitNames(values, refs), err
}

// excludedNames is splitNames for the tables of a source. If source is empty, it is that of the changefeed.
func excludedNames(x *call.Call, changefeed, source string, values []string) ([]string, error) {
	if !slices.ContainsFunc(values, hasComma) || x.Sent.Repeated() {
		return values, nil
	}
	var refs []fsm.TableRef
	err := x.WithClient(func(ctx context.Context, api *client.Client) error {
		if source == "" {
			feed, err := api.Changefeed(ctx, changefeed, x.Read())
			if err != nil {
				return err
			}
			source = feed.GetSource()
		}
		if customSource(source) {
			return nil
		}
		tables, err := sourceTables(ctx, x, source)
		for _, t := range tables {
			refs = append(refs, fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
		}
		return err
	})
	return SplitNames(values, refs), err
}

// sourceTables lists a source's tables through an agent, or else from this machine.
func sourceTables(ctx context.Context, x *call.Call, source string) ([]*weirv1.SourceTable, error) {
	resp, err := weirv1.NewSourcesClient(x.API).ListSourceTables(ctx, &weirv1.ListSourceTablesRequest{Source: source})
	if !call.CannotInspect(err) {
		return resp.GetTables(), err
	}
	result, err := call.RunLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_TABLES, Source: source})
	return result.GetSourceTables(), err
}
