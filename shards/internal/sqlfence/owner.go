package sqlfence

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
)

// Owner is the ownership of one shard under one token, at one database.
type Owner struct {
	Keys

	Dialect                Dialect
	Cluster, Group, Worker string
	Token                  uint64
	// ForbidDDL keeps the owner from creating tables and functions.
	ForbidDDL bool
	// Slots is shared by all pools of the shard, because they may lead to the same database.
	Slots *Slots
	Notes Notes

	// These are set before the first transaction; see [Claimer.PrepareHolds].
	table      tableID
	byFunction bool
	lockNames  []string // by slot

	statements sync.Map // from a statement with variables to its SQL
}

// A group's name has neither a slash nor a colon, so the names of rows are unique. They contain no id, so a group that is created again
// fences its predecessor.

func (o *Owner) ownerRow(shard string) string { return o.Group + "/" + shard }

func (o *Owner) keyRow(k Keys) string { return o.Group + ":" + decimal(k.Modulus) + "/" + k.Shard }

func (o *Owner) parseKeyRow(name string) (Keys, error) {
	number, shard, found := strings.Cut(strings.TrimPrefix(name, o.Group+":"), "/")
	modulus, err := strconv.ParseUint(number, 10, 64)
	if err != nil || !found || decimal(modulus) != number {
		return Keys{}, fmt.Errorf("%w: the row %q of %s is not named GROUP:COUNT/SHARD; delete it", ErrUnavailable, name, Table)
	}
	return Keys{Shard: shard, Modulus: modulus}, nil
}

// after returns the lowest name that follows all names with the prefix, which ends in a slash or a colon.
func after(prefix string) string {
	last := len(prefix) - 1
	return prefix[:last] + string(rune(prefix[last]+1))
}

func (o *Owner) hasPrefix(prefix string) string {
	return "table_name >= " + o.Dialect.literal(prefix) + " AND table_name < " + o.Dialect.literal(after(prefix))
}

func (o *Owner) isOneOf(rows ...string) string { return "table_name IN (" + o.Dialect.list(rows) + ")" }

// values holds the SQL for the variables of a statement that do not follow from the owner.
type values map[string]string

// expandOnce is expand for the statements of transactions. It caches all variables but ${idle}.
func (o *Owner) expandOnce(statement, idle string) string {
	const gap = "\x00" // no literal has it
	cached, ok := o.statements.Load(statement)
	if !ok {
		cached = o.expand(statement, values{"idle": gap})
		o.statements.Store(statement, cached)
	}
	text, _ := cached.(string)
	return strings.Replace(text, gap, idle, 1)
}

// expand fills in a statement's variables. It does not scan what it has inserted, so a shard's name can contain anything.
func (o *Owner) expand(statement string, more values) string {
	return os.Expand(statement, func(name string) string {
		switch name {
		case "own":
			return o.expand(ownRow, nil)
		case "owner_row":
			return o.Dialect.literal(o.ownerRow(o.Shard))
		case "cluster":
			return o.Dialect.literal(o.Cluster)
		case "group":
			return o.Dialect.literal(o.Group)
		case "worker":
			return o.Dialect.literal(o.Worker)
		case "token":
			return decimal(o.Token)
		case "layout":
			return decimal(layout(o.Modulus))
		case "read_only":
			return map[Dialect]string{PostgreSQL: postgresReadOnly, MySQL: mysqlReadOnly, SQLite: "0"}[o.Dialect]
		case "empty":
			if o.Dialect == SQLite {
				return "X''"
			}
			return "''"
		default:
			return more[name]
		}
	})
}
