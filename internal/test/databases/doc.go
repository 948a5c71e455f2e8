// Package databases has the contract that the sources of all databases keep, and the tests of whole cycles on MySQL and MariaDB.
// Those that only Postgres needs are in internal/test/postgres.
package databases
