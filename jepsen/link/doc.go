// Package link provides a TCP relay that can simulate a network partition.
package link
