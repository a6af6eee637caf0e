package txn

import "container/heap"

// deadlineHeap is a min-heap of transactions ordered by deadline. It maintains
// transaction.heapIndex.
type deadlineHeap []*transaction

// set updates the deadline of t. Zero removes t from the heap.
func (d *deadlineHeap) set(t *transaction, deadline int64) {
	t.deadline = deadline
	switch {
	case t.heapIndex == None && deadline != 0:
		heap.Push(d, t)
	case t.heapIndex != None && deadline == 0:
		heap.Remove(d, t.heapIndex)
	case t.heapIndex != None:
		heap.Fix(d, t.heapIndex)
	}
}

// Len implements heap.Interface.
func (d deadlineHeap) Len() int { return len(d) }

// Less implements heap.Interface. Ties are broken by ID so that simulations are deterministic.
func (d deadlineHeap) Less(i, j int) bool {
	if d[i].deadline != d[j].deadline {
		return d[i].deadline < d[j].deadline
	}
	return d[i].id < d[j].id
}

// Swap implements heap.Interface.
func (d deadlineHeap) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].heapIndex = i
	d[j].heapIndex = j
}

// Push implements heap.Interface.
func (d *deadlineHeap) Push(x any) {
	t := x.(*transaction)
	t.heapIndex = len(*d)
	*d = append(*d, t)
}

// Pop implements heap.Interface.
func (d *deadlineHeap) Pop() any {
	last := len(*d) - 1
	t := (*d)[last]
	(*d)[last] = nil
	*d = (*d)[:last]
	t.heapIndex = None
	return t
}
