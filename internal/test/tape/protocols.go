package tape

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"regexp"
)

// Protocol reads the next request of a client. It returns io.EOF if the client takes its leave.
type Protocol func(in *bufio.Reader, isFirst bool) (request, error)

type request struct {
	bytes   []byte
	meaning []byte // without what differs from run to run
}

// MySQL is the protocol of MySQL, for commands of one packet.
func MySQL(in *bufio.Reader, _ bool) (request, error) {
	const headerBytes, quit, dumpAtOffset, dumpAfterGTIDs = 4, 0x01, 0x12, 0x1e
	header, err := in.Peek(headerBytes)
	if err != nil {
		return request{}, err
	}
	packet := make([]byte, headerBytes+binary.LittleEndian.Uint32(header)&0xffffff)
	if _, err := io.ReadFull(in, packet); err != nil {
		return request{}, err
	}
	sequence, command := packet[headerBytes-1], bytes.Clone(packet[headerBytes:])
	switch {
	case sequence != 0:
		command = fmt.Append(nil, "packet ", sequence, " of a login")
	case command[0] == quit:
		return request{}, io.EOF
	case command[0] == dumpAtOffset:
		clear(command[7:11]) // the random id of the reader
	case command[0] == dumpAfterGTIDs:
		clear(command[3:7]) // likewise
	}
	return request{packet, command}, nil
}

var exportedSnapshot = regexp.MustCompile(`set transaction snapshot '[^']*'`)

// Postgres is the protocol of Postgres, without replication. A request is all messages up to a Query or a Sync.
func Postgres(in *bufio.Reader, isFirst bool) (request, error) {
	const query, sync, terminate = 'Q', 'S', 'X'
	if isFirst {
		startup, err := readSized(in)
		return request{startup, []byte("a login")}, err
	}
	var messages []byte
	for {
		kind, err := in.ReadByte()
		if err != nil || kind == terminate {
			return request{}, io.EOF
		}
		body, err := readSized(in)
		if err != nil {
			return request{}, err
		}
		messages = append(append(messages, kind), body...)
		if kind == query || kind == sync {
			return request{messages, exportedSnapshot.ReplaceAll(messages, nil)}, nil
		}
	}
}

// readSized reads bytes that begin with their number.
func readSized(in *bufio.Reader) ([]byte, error) {
	size, err := in.Peek(4)
	if err != nil {
		return nil, err
	}
	data := make([]byte, binary.BigEndian.Uint32(size))
	_, err = io.ReadFull(in, data)
	return data, err
}
