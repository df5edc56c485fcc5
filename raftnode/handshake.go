package raftnode

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/weir-project/weir/fsm"
)

// The first bytes of a connection between servers:
//
//	caller:    hello
//	callee:    hello | field rejection (empty: accepted)
//	hello:     "WEIR" | version (1 byte) | field cluster | field server | field directory | extension
//	field:     length (1 byte) | bytes
//	extension: length (2 bytes, big-endian) | JSON object, whose unknown keys are ignored
//
// The caller sends its highest version and the callee responds with the highest common one. Raft's own protocol follows.
const (
	helloMagic    = "WEIR"
	helloVersion  = 2
	maxHelloField = 255
)

// hello identifies a server to a peer.
type hello struct {
	helloExtension

	Version byte
	Cluster string // empty while it is not known
	Server  fsm.ServerID
	// DirectoryID is the random id of the data directory.
	DirectoryID string
}

type helloExtension struct {
	// MinVersion is the lowest version that the sender supports.
	MinVersion byte `json:"min_version"`
	// Peers is the sender's [peerList].
	Peers string `json:"peers"`
	// Joined reports whether the sender's log extends beyond its own bootstrap entry.
	Joined bool `json:"joined"`
	// Address is the sender's advertised Raft address.
	Address string  `json:"address,omitempty"`
	Lineage lineage `json:"lineage,omitempty"`
	// Repair means that the sender's data is damaged. Its connections carry a repair instead of Raft's protocol; see repair.go.
	Repair bool `json:"repair,omitempty"`
}

// checkVersion rejects a peer that has no version in common with this server.
func (h hello) checkVersion() error {
	if h.Version < helloVersion || h.MinVersion > helloVersion {
		return fmt.Errorf("server %s supports handshake versions %d to %d and its peer only %d: upgrade the older server",
			h.Server, max(h.MinVersion, 1), h.Version, helloVersion)
	}
	return nil
}

func appendField(b []byte, s string) []byte {
	s = s[:min(len(s), maxHelloField)]
	return append(append(b, byte(len(s))), s...)
}

// writeHello sends h, followed by fields.
func writeHello(w io.Writer, h hello, fields ...string) error {
	b := append([]byte(helloMagic), helloVersion)
	b = appendField(b, h.Cluster)
	b = appendField(b, string(h.Server))
	b = appendField(b, h.DirectoryID)
	h.MinVersion = helloVersion
	extension, err := json.Marshal(h.helloExtension)
	if err != nil {
		return fmt.Errorf("encode the handshake: %w", err)
	}
	if len(extension) > math.MaxUint16 {
		return errors.New("encode the handshake: the peer list is too long")
	}
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(extension))), extension...)
	for _, field := range fields {
		b = appendField(b, field)
	}
	_, err = w.Write(b)
	return err
}

func writeHelloResponse(w io.Writer, h hello, rejection error) error {
	if rejection != nil {
		return writeHello(w, h, rejection.Error())
	}
	return writeHello(w, h, "")
}

func readHello(r io.Reader) (hello, error) {
	var head [len(helloMagic) + 1]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return hello{}, fmt.Errorf("read the handshake: %w", err)
	}
	if !bytes.Equal(head[:len(helloMagic)], []byte(helloMagic)) {
		return hello{}, errors.New("read the handshake: the peer is not a weir server")
	}
	var fields [3]string
	for i := range fields {
		var err error
		fields[i], err = readField(r)
		if err != nil {
			return hello{}, err
		}
	}
	h := hello{Version: head[len(helloMagic)], Cluster: fields[0], Server: fsm.ServerID(fields[1]), DirectoryID: fields[2]}
	if h.Version < helloVersion { // no extension follows
		return hello{}, h.checkVersion()
	}
	if err := readExtension(r, &h.helloExtension); err != nil {
		return hello{}, fmt.Errorf("read the handshake: %w", err)
	}
	return h, nil
}

func readExtension(r io.Reader, e *helloExtension) error {
	var length uint16
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return err
	}
	data := make([]byte, length)
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}
	return json.Unmarshal(data, e)
}

func readField(r io.Reader) (string, error) {
	var length [1]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return "", fmt.Errorf("read the handshake: %w", err)
	}
	text := make([]byte, length[0])
	if _, err := io.ReadFull(r, text); err != nil {
		return "", fmt.Errorf("read the handshake: %w", err)
	}
	return string(text), nil
}

func readHelloResponse(r io.Reader) (hello, error) {
	h, err := readHello(r)
	if err != nil {
		return hello{}, err
	}
	rejection, err := readField(r)
	if err != nil {
		return hello{}, err
	}
	if rejection != "" {
		return hello{}, &handshakeRejectedError{by: h, reason: rejection}
	}
	return h, h.checkVersion()
}

// handshakeRejectedError is a peer's rejection of this server.
type handshakeRejectedError struct {
	by     hello
	reason string
}

func (e *handshakeRejectedError) Error() string { return "handshake rejected: " + e.reason }
