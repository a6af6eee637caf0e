package txn

import "container/heap"

// deadlines are the transactions for which something is due, the earliest first. A transaction
// knows its place.
type deadlines []*transaction

// set has something due for a transaction at a time, or nothing for 0.
func (d *deadlines) set(t *transaction, due int64) {
	t.due = due
	switch {
	case t.at == None && due != 0:
		heap.Push(d, t)
	case t.at != None && due == 0:
		heap.Remove(d, t.at)
	case t.at != None:
		heap.Fix(d, t.at)
	}
}

// Len implements heap.Interface.
func (d deadlines) Len() int { return len(d) }

// Less implements heap.Interface. Those of one moment are in order of their ids, or the simulator
// could not repeat it.
func (d deadlines) Less(i, j int) bool {
	if d[i].due != d[j].due {
		return d[i].due < d[j].due
	}
	return d[i].id < d[j].id
}

// Swap implements heap.Interface.
func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].at, d[j].at = i, j
}

// Push implements heap.Interface.
func (d *deadlines) Push(x any) {
	t := x.(*transaction)
	t.at = len(*d)
	*d = append(*d, t)
}

// Pop implements heap.Interface.
func (d *deadlines) Pop() any {
	last := len(*d) - 1
	t := (*d)[last]
	(*d)[last], *d = nil, (*d)[:last]
	t.at = None
	return t
}
