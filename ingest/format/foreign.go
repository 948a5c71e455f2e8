package format

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// begins has the first bytes of files that are no input of a format, what they are, and what to do
// with them.
var begins = []struct{ magic, is, fix string }{
	{"PAR1", "a Parquet file", "use {format parquet}, and for change events also {value debezium}"},
	{"FEA1", "a Feather file of version 1", "write it again with version 2, and use {format arrow}"},
	{"ORC", "an ORC file", "write it as an Arrow file, and use {format arrow}"},
	{"Obj\x01", "an Avro file", "print it as JSON lines (avro-tools tojson)"},
	{"\xd0\xcf\x11\xe0", "a file of Microsoft Office, such as an .xls workbook", saveAsCSV},
	{"PK\x03\x04", "a ZIP archive", "unzip it: unzip -p FILE | compact ingest TOPIC"},
	{"\xfd7zXZ\x00", "compressed with xz", "decompress it: xz -dc FILE | compact ingest TOPIC"},
	{"BZh", "compressed with bzip2", "decompress it: bzip2 -dc FILE | compact ingest TOPIC"},
	{"\x04\x22\x4d\x18", "compressed with LZ4", "decompress it: lz4 -dc FILE | compact ingest TOPIC"},
	{"\xff\x06\x00\x00sNaPpY", "compressed with Snappy", "decompress it first"},
	{"\xff\xfe", "UTF-16 text, as PowerShell's > writes it", "convert it: iconv -f UTF-16 -t UTF-8 FILE | compact ingest TOPIC"},
	{"\xfe\xff", "UTF-16 text", "convert it: iconv -f UTF-16 -t UTF-8 FILE | compact ingest TOPIC"},
	{"{\x00", "UTF-16 text", "convert it: iconv -f UTF-16LE -t UTF-8 FILE | compact ingest TOPIC"},
	{"\x00{", "UTF-16 text", "convert it: iconv -f UTF-16BE -t UTF-8 FILE | compact ingest TOPIC"},
	{"\x1b[", "text with colour codes", "print it without colours, as jq -M does"},
	{"<", "HTML or XML", "check where the input comes from"},
}

const saveAsCSV = `save the sheet as "CSV UTF-8", and ingest that file`

// workbook matches a ZIP archive with a part of an .xlsx or .ods file. Names in an archive are not compressed.
var workbook = lazy.Regexp(`(?s)^PK\x03\x04.*(\[Content_Types\]\.xml|docProps/app\.xml|_rels/\.rels|xl/(work|_rels|theme|styles|drawings|shared)|opendocument\.spreadsheet)`)

// foreign returns an error if the first bytes of an input show that it is not of a format. Formats of
// JSON are for their records to tell, which can have members of any names.
func foreign(in *bufio.Reader, name string) error {
	_, _ = in.Peek(headerBytes)
	head, _ := in.Peek(in.Buffered())
	fail := func(is, fix string, args ...any) error {
		return &Error{Place: "at the beginning", Err: option.Errorf("the input is %s; %s", is, option.Sprintf(fix, args...))}
	}
	if workbook().Match(head) {
		return fail("an Office document, such as an Excel workbook", saveAsCSV)
	}
	for _, f := range begins {
		if bytes.HasPrefix(head, []byte(f.magic)) && !isHeader(head) {
			return fail(f.is, "%s", option.Text(f.fix))
		}
	}
	switch {
	case name == NDJSON: // it has any layout
	case isJSON(name) && bytes.HasPrefix(head, []byte("[")):
		return fail("one list of JSON", "print its elements one a line: jq -c '.[]' FILE | compact ingest TOPIC --format %s", name)
	case isJSON(name) && name != Rpk && (bytes.HasPrefix(head, []byte("{\n")) || bytes.HasPrefix(head, []byte("{\r\n"))):
		return fail("JSON with several lines for an object", "print one object a line: jq -c . FILE | compact ingest TOPIC --format %s", name)
	}
	found := formatOf(head)
	switch {
	case found != "" && found != name && !(isJSON(found) && isJSON(name)):
		return fail("of another format", "use {format %s}", found)
	case found == "" && name != CSV && isTable(head):
		return fail("a table, such as CSV", "use {format csv}")
	case name == CSV && jsonBegin().Match(head):
		return fail("JSON", "use {format ndjson}")
	}
	return nil
}

var jsonBegin = lazy.Regexp(`^\s*(\[\s*)?\{\s*"`)

// header is a first line of names, such as ORCID or <TICKER>, and then more text.
var header = lazy.Regexp(`^(\w[^\x00-\x1f]*[,;\t|\r\n]|<\w+>[,;\t|])[^\x00-\x08\x0e-\x1f]*$`)

// isHeader reports whether an input begins like a file of another kind only by the name of its first column.
func isHeader(head []byte) bool { return header().Match(head[:min(len(head), 256)]) }

// isTable reports whether the first line has delimiters, and the second one as many, or more in its texts. JSON, comments
// before it, and bytes that are no text are none.
func isTable(head []byte) bool {
	first, rest, _ := bytes.Cut(head, []byte("\n"))
	second, _, _ := bytes.Cut(rest, []byte("\n"))
	delimiter := slices.MaxFunc(bytes.Split([]byte(rows.Delimiters), nil), func(a, b []byte) int { return bytes.Count(first, a) - bytes.Count(first, b) })
	n := bytes.Count(first, delimiter)
	isBlank := len(bytes.TrimSpace(first)) == 0 // also if it has tabs
	return n > 0 && n <= bytes.Count(second, delimiter) && !isBlank && !bytes.ContainsAny(first, "{[*\x00")
}

func isJSON(format string) bool {
	return format == NDJSON || format == Kcat || format == Rpk || format == Debezium
}

// formatOf returns the format of an input that begins with head, or "" if that is not certain.
func formatOf(head []byte) string {
	text := bytes.TrimLeft(bytes.TrimPrefix(head, byteOrderMark), " \t\r\n")
	switch {
	case bytes.HasPrefix(text, []byte(messageBoundary)):
		return Pulsar
	case bytes.HasPrefix(text, []byte("{")):
		return printerOf(namesOf(text))
	case bytes.HasPrefix(head, []byte("ARROW1")):
		return Arrow
	case len(head) < headerBytes:
		return ""
	}
	switch binary.BigEndian.Uint32(head) {
	case blockMagic, streamedMagic, indexMagic, streamedIndex:
		return PulsarOffload
	}
	if binary.LittleEndian.Uint32(head) == math.MaxUint32 && head[7] == 0 { // a stream; its first length is short
		return Arrow
	}
	var h batchHeader
	_, _ = binary.Decode(head, binary.BigEndian, &h)
	if h.FirstOffset>>48 == 0 && h.Length > 0 && 0 <= h.Magic && h.Magic <= 2 {
		return KafkaLog
	}
	return ""
}

// printers are the formats of JSON. Each is shown by members that are all there.
var printers = []struct {
	format  string
	members []string
}{
	{Debezium, []string{"op", "source"}},
	{Debezium, []string{"schema", "payload"}},
	{Kcat, []string{"offset", "payload"}},
	{Rpk, []string{"offset", "timestamp"}},
	{Rpk, []string{"offset", "value"}},
	{NDJSON, []string{"value"}},
	{NDJSON, []string{"value_base64"}},
	{NDJSON, []string{"batch"}},
}

// printerOf returns the format whose objects have members of these names, or "".
func printerOf(names []string) string {
	isMissing := func(name string) bool { return !slices.Contains(names, name) }
	for _, p := range printers {
		if !slices.ContainsFunc(p.members, isMissing) {
			return p.format
		}
	}
	return ""
}

// namesOf returns the names of the first members of an object, which may be cut off.
func namesOf(object []byte) (names []string) {
	const most = 1000
	in := jsontext.NewDecoder(bytes.NewBuffer(slices.Clip(jsonscan.MaskNumbers(object))), anyBytes...)
	for _, _ = in.ReadToken(); in.PeekKind() == '"' && len(names) < most; {
		name, err := in.ReadToken()
		if err != nil {
			break
		}
		names = append(names, name.String())
		if in.SkipValue() != nil {
			break
		}
	}
	return names
}

// lacks is err for an object without a member that it needs. It adds which format fits, or which
// members there are.
func lacks(err error, object []byte) error {
	if format := printerOf(namesOf(object)); format != "" {
		return option.Errorf("%w; {format %s} reads such objects", err, format)
	}
	return withMembers(err, object)
}

// lacksValue is the error for a message line without its value.
func lacksValue(line []byte) error {
	err, names := lacks(errNoValue, line), namesOf(line)
	if printerOf(names) != "" || slices.Contains(names, "key") {
		return err
	}
	return option.Errorf("%w; if the whole line is the value, say where its key is, as in {key .id}", err)
}

// withMembers adds to err which members an object has.
func withMembers(err error, object []byte) error {
	names := namesOf(object)
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("%w; its members are %s", err, mapping.List(names))
}

// unwrapping returns a command that prints the list of objects within an object, as APIs answer, or "".
func unwrapping(object []byte) string {
	var s jsonscan.Scanner
	_, _ = s.Value(object)
	for _, m := range s.Members {
		if list := m.Value(object); list[0] == '[' && jsonBegin().Match(list) {
			return "jq " + shell.Quote("."+string(object[m.NameFrom:m.NameTo])) + " FILE"
		}
	}
	return ""
}
