package objstore

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
)

// Memory is an in-memory Bucket for tests and the simulator.
type Memory struct {
	mu      sync.Mutex
	objects map[string][]byte
}

// NewMemory returns an empty bucket.
func NewMemory() *Memory { return &Memory{objects: make(map[string][]byte)} }

// Put implements Bucket.
func (m *Memory) Put(_ context.Context, key string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[key] = bytes.Clone(data)
	return nil
}

// Get implements Bucket.
func (m *Memory) Get(_ context.Context, key string, offset, length int64) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	data, ok := m.objects[key]
	if !ok {
		return nil, WrapError("read", key, ErrNotFound)
	}

	length, err := RangeLength(int64(len(data)), offset, length)
	if err != nil {
		return nil, WrapError("read", key, err)
	}
	return bytes.Clone(data[offset : offset+length]), nil
}

// Objects returns the objects under prefix in key order.
func (m *Memory) Objects(prefix string) (objects []Object) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for key, data := range m.objects {
		if strings.HasPrefix(key, prefix) {
			objects = append(objects, Object{Key: key, Size: int64(len(data))})
		}
	}
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Key, b.Key) })
	return objects
}

// List implements Bucket.
func (m *Memory) List(_ context.Context, prefix string, visit func(Object) bool) error {
	for _, o := range m.Objects(prefix) {
		if !visit(o) {
			break
		}
	}
	return nil
}

// ListDirs implements Bucket.
func (m *Memory) ListDirs(_ context.Context, prefix string) ([]string, error) {
	var dirs []string
	for _, o := range m.Objects(prefix) {
		if name, _, ok := strings.Cut(o.Key[len(prefix):], "/"); ok {
			dirs = append(dirs, prefix+name+"/")
		}
	}
	return slices.Compact(dirs), nil
}

// Delete implements Bucket.
func (m *Memory) Delete(_ context.Context, key string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, key)
	return nil
}

// Close implements Bucket. The objects remain accessible.
func (m *Memory) Close() error { return nil }
