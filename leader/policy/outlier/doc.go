// Package outlier finds the workers of a service that do not serve their callers, from the traffic that all of them report.
//
// A lease shows only that a worker can reach the leader. The worker may still be unreachable for its peers, or fail the requests that it
// gets, and it would keep its shards for ever. But the same symptoms arise from a broken caller, a bad key or an outage of the whole group,
// and moving shards then only adds to the damage.
//
// A [Detector] therefore separates two conclusions. Any worker with such a problem is reported. It is also ejected, which means that its
// shards move away, only if there is evidence that they will do better elsewhere:
//
//   - A peer cannot deliver to it, and no other request has reached it either.
//   - Its error rate is several times that of its peers (errorrate.go), and the errors are spread over its keys and shards.
//
// A worker without shards gets no requests, so only a trial can show that it has been repaired. After its ejection it gets a single shard,
// and it is ejected for twice as long if the problem returns.
//
// A worker is ejected only while another one is sound, and only if at most half of the workers are then ejected. The package reads no clock,
// and its state is not replicated: a new leader finds the same workers again within seconds.
package outlier
