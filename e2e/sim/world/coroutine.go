package world

import "iter"

// coroutine runs functions sequentially. Coroutines are reused because growing a new stack costs
// more than most functions do.
type coroutine struct {
	do     func() // nil once it has returned
	resume func() (struct{}, bool)
	kill   func()
	yield  func(struct{}) bool
}

// coroutinePool holds idle coroutines.
type coroutinePool struct{ idle []*coroutine }

// acquire returns a coroutine that runs f when resumed.
func (pool *coroutinePool) acquire(f func()) *coroutine {
	if n := len(pool.idle); n > 0 {
		c := pool.idle[n-1]
		pool.idle = pool.idle[:n-1]
		c.do = f
		return c
	}

	c := &coroutine{do: f}
	c.resume, c.kill = iter.Pull(c.run)
	return c
}

// release returns a finished coroutine to the pool.
func (pool *coroutinePool) release(c *coroutine) { pool.idle = append(pool.idle, c) }

// close terminates all idle coroutines.
func (pool *coroutinePool) close() {
	for _, c := range pool.idle {
		c.kill()
	}
	pool.idle = nil
}

func (c *coroutine) run(yield func(struct{}) bool) {
	c.yield = yield
	defer func() {
		if cause := recover(); cause != nil && cause != (killed{}) {
			panic(cause)
		}
	}()

	for alive := true; alive; alive = yield(struct{}{}) {
		c.do()
		c.do = nil
	}
}
