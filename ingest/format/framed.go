package format

import "encoding/binary"

// framedValues is a layer over a log that is read without schemas. It warns if the first value begins as Confluent's serializers write
// it: with a zero, and the id of a schema in four bytes. The topic would store such values as bytes, and its table has no columns for them.
type framedValues struct {
	format
	warn      func(string)
	hasLooked bool
}

func (f *framedValues) Next(rec *Record) error {
	err := f.format.Next(rec)
	for i := 0; !f.hasLooked && i < len(rec.Messages); i++ {
		value := rec.Messages[i].Value
		f.hasLooked = len(value) > 0
		if len(value) > 5 && value[0] == 0 && value[1] == 0 && binary.BigEndian.Uint32(value[1:]) > 0 {
			f.warn("the values look like Avro, Protobuf or JSON from a schema registry, and are not decoded without the option registry")
		}
	}
	return err
}
