// Package postgres tests the commands in the example's README, and those of the tutorial, which uses the example's scripts.
package postgres
