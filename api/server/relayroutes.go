package server

import "sync"

// relayRoutes tells relayed streams when their route is given up. They can be thousands, and so must not each check it periodically.
type relayRoutes struct {
	mu    sync.Mutex
	inUse map[leaderRoute]chan struct{}
}

// use returns a channel that is closed when the route is given up.
func (r *relayRoutes) use(route leaderRoute) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inUse == nil {
		r.inUse = map[leaderRoute]chan struct{}{}
	}
	if r.inUse[route] == nil {
		r.inUse[route] = make(chan struct{})
	}
	return r.inUse[route]
}

// retain gives up the routes for which keep returns false.
func (r *relayRoutes) retain(keep func(leaderRoute) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for route, givenUp := range r.inUse {
		if !keep(route) {
			close(givenUp)
			delete(r.inUse, route)
		}
	}
}
