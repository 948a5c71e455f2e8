// Package postgres tests whole cycles against real servers of PostgreSQL: replication, the method select, repairs, audits and
// backfills. All its tests are in the second or third tier.
package postgres
