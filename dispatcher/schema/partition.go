package schema

import "github.com/weir-project/weir/fsm"

// Partitioning is a table's place in a tree of partitions.
type Partitioning struct {
	// Parents are the partitioned tables above the table, nearest first. It is empty if the table is not a partition.
	Parents []Parent
}

// Parent is a partitioned table.
type Parent struct {
	// ID stays the same when the table is renamed.
	ID   uint32
	Name fsm.TableRef
	// Bound is that of the table below this one, as PostgreSQL prints it: DEFAULT, or FOR VALUES and constants.
	Bound string
	// Strategy is RANGE, LIST or HASH. Key lists the columns of the partition key. It is empty if a bound could select other rows
	// at a sink, as with an expression, a user-defined type or a range of text.
	Strategy string
	Key      []string
	// Columns names its columns in their order. It is empty if that is the order of the partition, or is not known.
	Columns []string
}

// Inheritance lists the ordinary tables from which a table inherits.
type Inheritance struct{ Parents []fsm.TableRef }
