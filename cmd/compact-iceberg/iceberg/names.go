package iceberg

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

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
		name := strings.ReplaceAll(f.Name, ".", "_")
		for slices.ContainsFunc(fields, func(other arrow.Field) bool { return strings.EqualFold(other.Name, name) }) {
			name += "_2"
		}
		fields[i].Name = name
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
