package delta

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// protocol says what a program must know to read and write the table.
type protocol struct {
	MinReader      int32    `json:"minReaderVersion" parquet:"minReaderVersion"`
	MinWriter      int32    `json:"minWriterVersion" parquet:"minWriterVersion"`
	ReaderFeatures []string `json:"readerFeatures,omitempty" parquet:"readerFeatures,list,optional"`
	WriterFeatures []string `json:"writerFeatures,omitempty" parquet:"writerFeatures,list,optional"`
}

const (
	featureVectors  = "deletionVectors"
	featureZoneless = "timestampNtz"
	propertyVectors = "delta.enableDeletionVectors"
)

// AllowsVectors reports whether a commit after s may add deletion vectors.
func (s *State) AllowsVectors() bool {
	return s.protocol == nil || slices.Contains(s.protocol.WriterFeatures, featureVectors) && strings.EqualFold(s.Property(propertyVectors), "true")
}

// impliedFeatures are those that the writer versions before 7 add.
var impliedFeatures = [][]string{2: {"appendOnly", "invariants"}, 3: {"checkConstraints"}, 4: {"changeDataFeed", "generatedColumns"}, 6: {"identityColumns"}}

// changedProtocol returns the protocol after c, or nil if it stays as it is. Features of others are kept.
func (s *State) changedProtocol(c Change) *protocol {
	needsZoneless := hasZoneless(c.Schema.Fields())
	lacksZoneless := needsZoneless && s.protocol != nil && !slices.Contains(s.protocol.ReaderFeatures, featureZoneless)
	if s.protocol != nil && !c.DropVectors && !c.AllowVectors && !lacksZoneless {
		return nil
	}
	var readers, writers []string
	if p := s.protocol; p != nil {
		readers, writers = slices.Clone(p.ReaderFeatures), slices.Clone(p.WriterFeatures)
		if p.MinWriter < 7 {
			writers = slices.Concat(impliedFeatures[:max(0, p.MinWriter)+1]...)
		}
	}
	set := func(feature string, isOn bool) {
		isSame := func(f string) bool { return f == feature }
		readers, writers = slices.DeleteFunc(readers, isSame), slices.DeleteFunc(writers, isSame)
		if isOn {
			readers, writers = append(readers, feature), append(writers, feature)
		}
	}
	if s.protocol == nil || c.DropVectors || c.AllowVectors {
		set(featureVectors, !c.DropVectors)
	}
	if needsZoneless || c.DropVectors {
		set(featureZoneless, needsZoneless)
	}
	switch {
	case len(readers) > 0:
		return &protocol{3, 7, readers, writers}
	case slices.ContainsFunc(writers, func(f string) bool { return !slices.Contains(impliedFeatures[2], f) }):
		return &protocol{1, 7, nil, writers}
	}
	return &protocol{MinReader: 1, MinWriter: 2}
}

// knownFeatures are those with which this package writes. Engines turn most of them on unasked, and
// checkRules refuses a table that uses one in a way that is not obeyed here. The change data feed needs no
// files of its own: readers derive it from the files that a commit adds and removes.
var knownFeatures = []string{
	featureVectors, "appendOnly", "invariants", "checkConstraints", "generatedColumns", "identityColumns", "changeDataFeed",
	featureZoneless, "variantType", "vacuumProtocolCheck",
}

// check returns an error if another program has changed the table so that this one would write
// it wrongly.
func (s *State) check() error {
	if s.Version < 0 || len(s.Damage) > 0 && s.protocol == nil {
		return nil
	}
	if s.protocol == nil || s.metadata == nil && len(s.Damage) == 0 {
		return fmt.Errorf("%w: its log has no protocol or no schema", ErrUnsupported)
	}
	if s.protocol.MinReader > 3 || s.protocol.MinWriter > 7 {
		return fmt.Errorf("%w: it needs reader version %d and writer version %d", ErrUnsupported, s.protocol.MinReader, s.protocol.MinWriter)
	}
	for _, f := range s.protocol.WriterFeatures {
		if !slices.Contains(knownFeatures, f) {
			return fmt.Errorf("%w: another program has added the feature %q", ErrUnsupported, f)
		}
	}
	return nil
}

// checkRules returns an error if a change could break a rule that a user has set on the table.
func (s *State) checkRules(c Change) error {
	if s.metadata == nil {
		return nil
	}
	if len(s.metadata.PartitionColumns) > 0 {
		return fmt.Errorf("%w: it is partitioned", ErrUnsupported)
	}
	for name, value := range s.metadata.Configuration {
		switch {
		case strings.HasPrefix(name, "delta.constraints."),
			name == "delta.columnMapping.mode" && !strings.EqualFold(value, "none"),
			name == "delta.appendOnly" && strings.EqualFold(value, "true") && len(c.Remove) > 0:
			return fmt.Errorf("%w while it has the property %s", ErrUnsupported, name)
		}
	}
	for _, f := range partsOf(json.RawMessage(s.metadata.Schema)).Fields {
		for _, rule := range []string{"delta.invariants", "delta.generationExpression", "delta.identity.start"} {
			if f.Metadata[rule] != nil {
				return fmt.Errorf("%w while its column %q has %s", ErrUnsupported, f.Name, rule)
			}
		}
	}
	return nil
}
