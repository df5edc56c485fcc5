// Package service delivers each request to the worker that owns its key, and keeps requests from failing while shards move.
//
// A [Service] is a worker with state for each of its shards. Its middleware for net/http and gRPC lets any worker accept any request. It
// serves the keys that this worker owns, forwards the others, and holds a request while its shard has no owner. A [Client] sends requests
// straight to their owners.
//
// A request is sent again only if it certainly has not been executed: no connection could be opened, or the receiver has responded that it
// is not the owner. Such a receiver never forwards, so a request takes at most one extra hop. docs/shards/services.md is the guide.
package service
