package hosts

import (
	"encoding/binary"
	"net/netip"
)

// packet holds the header fields that the switch uses.
type packet struct {
	from, to       netip.Addr
	source, target uint16 // ports, 0 if it has none
	payload        int    // TCP payload size
}

// read parses an IPv4 packet. ok is false for anything else.
func read(raw []byte) (p packet, ok bool) {
	const header, tcp, udp = 20, 6, 17
	if len(raw) < header || raw[0]>>4 != 4 {
		return p, false
	}
	p.from, p.to = netip.AddrFrom4([4]byte(raw[12:16])), netip.AddrFrom4([4]byte(raw[16:20]))
	body := raw[min(len(raw), int(raw[0]&0xf)*4):]
	first := binary.BigEndian.Uint16(raw[6:])&0x1fff == 0 // later fragments have no ports
	if protocol := raw[9]; first && (protocol == tcp || protocol == udp) && len(body) >= 8 {
		p.source, p.target = binary.BigEndian.Uint16(body), binary.BigEndian.Uint16(body[2:])
		if protocol == tcp && len(body) > 12 {
			p.payload = max(0, len(body)-int(body[12]>>4)*4)
		}
	}
	return p, true
}
