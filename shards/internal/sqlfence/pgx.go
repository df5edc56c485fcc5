package sqlfence

import (
	"database/sql/driver"
	"reflect"
	"strings"
	"sync"
)

// IsPgx recognizes the driver unless a library has wrapped it.
func IsPgx(d driver.Driver) bool {
	t := reflect.TypeOf(d)
	return t != nil && t.Kind() == reflect.Pointer && strings.HasPrefix(t.Elem().PkgPath(), "github.com/jackc/pgx/")
}

// PgxIsIdle reports whether the session behind a pgx.Tx, or behind pgx's connection for database/sql, is in no transaction. It returns
// false for any other value. The methods' results have types of that driver, so no interface here could name them.
func PgxIsIdle(holder any) bool {
	value := reflect.ValueOf(holder)
	path := pathToWire(value.Type())
	for _, getter := range path {
		value = getter.Call([]reflect.Value{value})[0]
		if value.IsNil() {
			return false
		}
	}
	status, ok := value.Interface().(interface{ TxStatus() byte })
	return path != nil && ok && status.TxStatus() == 'I'
}

// wirePaths maps a reflect.Type to its result of pathToWire.
var wirePaths sync.Map //nolint:gochecknoglobals // types never change, and finding a method costs more than calling it

// pathToWire returns the methods of holder.Conn().PgConn(), or nil. With names that were not constants, the linker would have to keep
// every exported method of the application.
func pathToWire(holder reflect.Type) []reflect.Value {
	cached, known := wirePaths.Load(holder)
	path, _ := cached.([]reflect.Value)
	if known {
		return path
	}
	if conn, ok := holder.MethodByName("Conn"); ok && getsPointer(conn.Type) {
		if wire, ok := conn.Type.Out(0).MethodByName("PgConn"); ok && getsPointer(wire.Type) {
			path = []reflect.Value{conn.Func, wire.Func}
		}
	}
	wirePaths.Store(holder, path)
	return path
}

func getsPointer(method reflect.Type) bool {
	return method.NumIn() == 1 && method.NumOut() == 1 && method.Out(0).Kind() == reflect.Pointer
}
