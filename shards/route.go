package shards

// Route is what a router knows of a shard at one moment.
type Route struct {
	// Owner has the token 0 while the shard is not running, and is zero before the router's first update.
	Owner

	// Obstacle is a reason code if no owner is expected soon, such as GROUP_PAUSED.
	Obstacle string
	// StoppingAddress is that of a service's worker that is finishing the shard's last requests.
	StoppingAddress string
	// Merging means that the next owner also waits for other shards to stop.
	Merging bool
}

// Routes returns the routes of all shards, in no particular order.
func (r *Router) Routes() []Route {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.owners == nil || r.err != nil {
		return nil
	}
	return r.owners.Values()
}
