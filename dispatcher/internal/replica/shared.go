package replica

import "sync"

// Shared is a set of named, reference-counted resources, such as open files.
type Shared[T any] struct {
	mu   sync.Mutex
	open map[string]*sharedEntry[T]
}

type sharedEntry[T any] struct {
	value T
	refs  int
}

// Acquire returns the named resource, opening it on first use. Releasing the last reference closes it.
func (s *Shared[T]) Acquire(name string, open func() (T, error), closeValue func(T) error) (value T, release func() error, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u, ok := s.open[name]
	if !ok {
		opened, err := open()
		if err != nil {
			return value, nil, err
		}
		u = &sharedEntry[T]{value: opened}
		if s.open == nil {
			s.open = make(map[string]*sharedEntry[T])
		}
		s.open[name] = u
	}
	u.refs++
	return u.value, func() error {
		s.mu.Lock()
		u.refs--
		last := u.refs == 0
		if last {
			delete(s.open, name)
		}
		s.mu.Unlock()
		if last {
			return closeValue(u.value)
		}
		return nil
	}, nil
}

// Len returns the number of open resources.
func (s *Shared[T]) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}
