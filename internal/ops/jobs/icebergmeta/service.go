package icebergmeta

import "strings"

// Service is a catalog of AWS, by its name for people.
type Service string

// The services. Any other catalog is "".
const (
	Glue     Service = "AWS Glue"
	S3Tables Service = "S3 Tables" // directly, or through Glue
)

// ServiceOf returns the service behind the URL of a REST catalog, its warehouse, and the name that requests are signed for.
func ServiceOf(url, warehouse, sign string) Service {
	isTableBucket := strings.Contains(warehouse, ":s3tables:") || strings.Contains(warehouse, "s3tablescatalog/")
	switch {
	case sign == "s3tables", isTableBucket, strings.Contains(url, "://s3tables."):
		return S3Tables
	case sign == "glue", strings.Contains(url, "://glue."):
		return Glue
	}
	return ""
}
