// Package database starts PostgreSQL, MariaDB and MySQL servers for tests, using the operating system's packages and
// conda-forge's.
//
// Each server has its own port on 127.0.0.1 and a temporary directory. It is stopped and removed when the starting process
// exits or is killed. Other servers on the machine are not touched.
//
// fsync is disabled, so commits survive a server crash but not a power failure. Transactions, locks and isolation levels
// behave normally.
//
// Tests call [New] for an empty database on a shared server. Programs call [Start]. The package does not depend on the
// product, so any test of the full tier may import it.
//
// This package is part of Weir's test harness and is not meant for users.
package database
