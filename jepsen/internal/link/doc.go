// Package link provides TCP relays in front of a database, which can partition all clients from it ([Link]) or a single one
// ([PerClient]).
package link
