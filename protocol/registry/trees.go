package registry

import (
	"cmp"
	"iter"

	"github.com/tidwall/btree"
)

// State holds its B-trees through the interfaces below. Go compiles all methods of a generic type
// again in each package that can reach the type, even through a private field. With concrete fields,
// every importer of this package would compile six B-trees.

// treeSet is a *btree.BTreeG.
type treeSet[T any] interface {
	Get(key T) (item T, found bool)
	Set(item T) (previous T, replaced bool)
	Delete(key T) (previous T, deleted bool)
	Len() int
	Items() []T
	Scan(yield func(T) bool)
	Ascend(pivot T, yield func(T) bool)
	Descend(pivot T, yield func(T) bool)
}

// treeMap is a *btree.Map.
type treeMap[K cmp.Ordered, V any] interface {
	Get(key K) (value V, found bool)
	Set(key K, value V) (previous V, replaced bool)
	Delete(key K) (previous V, deleted bool)
	Values() []V
	Scan(yield func(K, V) bool)
}

func newTreeSet[T any](compare func(a, b T) int) treeSet[T] {
	less := func(a, b T) bool { return compare(a, b) < 0 }
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// cloneSet returns a copy-on-write clone in constant time.
func cloneSet[T any](set treeSet[T]) treeSet[T] {
	return set.(*btree.BTreeG[T]).Copy()
}

// cloneMap returns a copy-on-write clone in constant time.
func cloneMap[K cmp.Ordered, V any](m treeMap[K, V]) treeMap[K, V] {
	return m.(*btree.Map[K, V]).Copy()
}

// ascend yields the items from pivot until inRange returns false.
func ascend[T any](set treeSet[T], pivot T, inRange func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		set.Ascend(pivot, func(item T) bool { return inRange(item) && yield(item) })
	}
}
