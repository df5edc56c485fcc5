// Package group has the commands for shard groups: weir group, weir run and weir sql.
package group
