package network

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Holder returns the one of pids that has the other end of a local IPv4 connection open, or 0.
func Holder(conn net.Conn, pids []int) int {
	inode := inodeOf(conn.RemoteAddr(), conn.LocalAddr())
	if inode == "" {
		return 0
	}
	for _, pid := range pids {
		if holds(pid, "socket:["+inode+"]") {
			return pid
		}
	}
	return 0
}

func holds(pid int, socket string) bool {
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false // the process has exited
	}
	for _, e := range entries {
		if target, err := os.Readlink(filepath.Join(dir, e.Name())); err == nil && target == socket {
			return true
		}
	}
	return false
}

// inodeOf finds the socket of a connection by its ends.
func inodeOf(local, remote net.Addr) string {
	from, to := tableAddress(local), tableAddress(remote)
	file, err := os.Open("/proc/net/tcp")
	if err != nil || from == "" || to == "" {
		return ""
	}
	defer file.Close() //nolint:errcheck // it was only read
	const localColumn, remoteColumn, inodeColumn = 1, 2, 9
	for lines := bufio.NewScanner(file); lines.Scan(); {
		f := strings.Fields(lines.Text())
		if len(f) > inodeColumn && f[localColumn] == from && f[remoteColumn] == to {
			return f[inodeColumn]
		}
	}
	return ""
}

// tableAddress formats an address as /proc/net/tcp does: the IP address as a hexadecimal number in the machine's byte order,
// then the port.
func tableAddress(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok || tcp.IP.To4() == nil {
		return ""
	}
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(tcp.IP.To4()), tcp.Port)
}
