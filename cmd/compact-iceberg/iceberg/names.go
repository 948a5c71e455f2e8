package iceberg

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/iceberg-go"
)

// metadataColumns are the columns that engines add to every table. Spark refuses to select a column with such a name.
// The columns of a changelog, such as _change_type, are not among them, because they conflict only inside that view.
var metadataColumns = []string{"_file", "_pos", "_deleted", "_spec_id", "_partition", "_row_id", "_last_updated_sequence_number"}

// isReserved ignores case, as engines do when they resolve a name.
func isReserved(name string) bool {
	return slices.ContainsFunc(metadataColumns, func(reserved string) bool { return strings.EqualFold(reserved, name) })
}

func hasReservedName(column iceberg.NestedField) bool { return isReserved(column.Name) }

// mayBeRenamed reports whether a column has a name that renameReserved gives.
func mayBeRenamed(column iceberg.NestedField) bool {
	return isReserved(strings.TrimRight(column.Name, "_"))
}

// renameReserved appends an underscore to each reserved name, or as many as it takes to get a free name.
func renameReserved(columns []arrow.Field) {
	for i, c := range columns {
		if isReserved(c.Name) {
			columns[i].Name = freeName(columns, c.Name, "_")
		}
	}
}

// freeName appends a suffix to a name until no field has it.
func freeName(fields []arrow.Field, name, suffix string) string {
	for slices.ContainsFunc(fields, func(other arrow.Field) bool { return strings.EqualFold(other.Name, name) }) {
		name += suffix
	}
	return name
}

// renameDotted gives the field "a.b" the name a_b if a field a has a part b. Iceberg knows each part by its path,
// and refuses a schema that has one twice.
func renameDotted(fields []arrow.Field) {
	for i, f := range fields {
		hides := func(other arrow.Field) bool {
			rest, isInside := strings.CutPrefix(f.Name, other.Name)
			if !isInside || !strings.HasPrefix(rest, ".") {
				return false
			}
			own := pathsOf(f)
			return slices.ContainsFunc(pathsOf(other), func(path string) bool { return slices.Contains(own, path) })
		}
		if !strings.Contains(f.Name, ".") || !slices.ContainsFunc(fields, hides) {
			continue
		}
		fields[i].Name = freeName(fields, strings.ReplaceAll(f.Name, ".", "_"), "_2")
	}
}

// pathsOf returns the path of a field, and those of all its parts.
func pathsOf(f arrow.Field) []string {
	paths := []string{f.Name}
	for _, part := range partsOf(f.Type) {
		part.Name = f.Name + "." + part.Name
		paths = append(paths, pathsOf(part)...)
	}
	return paths
}
