package dev

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// cuts are, by a node's id, the nodes that it is cut from. They are kept here and told to the
// nodes, so that they outlast a node's process.
type cuts map[int]map[int]bool

// set cuts the links between a node and others, both ways, or mends them.
func (c cuts) set(n Node, others []Node, cut bool) {
	for _, other := range others {
		if other.ID != n.ID {
			c.way(n.ID, other.ID, cut)
			c.way(other.ID, n.ID, cut)
		}
	}
}

func (c cuts) way(from, to int, cut bool) {
	switch {
	case !cut:
		delete(c[from], to)
	case c[from] == nil:
		c[from] = map[int]bool{to: true}
	default:
		c[from][to] = true
	}
}

func (c cuts) of(n Node) []int { return slices.Sorted(maps.Keys(c[n.ID])) }

// partition cuts a node from the one that a request names.
func (c *cluster) partition(n Node, q url.Values) error {
	others, err := chosen(c.nodes, "from", q.Get("from"))
	if err != nil {
		return err
	}
	if q.Get("from") == q.Get("node") && q.Get("from") != "all" {
		return errors.New("it is not cut from itself")
	}
	return c.cut(n, others, true)
}

// cut cuts or mends the links between a node and others, and tells both sides.
func (c *cluster) cut(n Node, others []Node, cut bool) error {
	if err := c.ask(func() error { c.cuts.set(n, others, cut); return nil }); err != nil {
		return err
	}
	return c.tellCuts(c.nodes...)
}

// tellCuts tells nodes whom they are cut from. One that has just been started may not listen yet.
func (c *cluster) tellCuts(nodes ...Node) error {
	c.telling.Lock()
	defer c.telling.Unlock()
	ctx, cancel := context.WithTimeout(c.context, readyWithin)
	defer cancel()
	return each(nodes, func(n Node) error {
		for {
			err := c.tellCutsOnce(ctx, n)
			if !errors.As(err, new(*url.Error)) {
				return err
			}
			select {
			case <-time.After(readyLook):
			case <-ctx.Done():
				return fmt.Errorf("it was not told whom it is cut from: %w", err)
			}
		}
	})
}

// tellCutsOnce tries that. A node that is down learns it when it starts, one that stands still when
// it goes on.
func (c *cluster) tellCutsOnce(ctx context.Context, n Node) error {
	q, hears := url.Values{}, false
	err := c.ask(func() error {
		for _, id := range c.cuts.of(n) {
			q.Add("from", strconv.Itoa(id))
		}
		hears = !c.children[n.ID].over() && !c.children[n.ID].held.Load()
		return nil
	})
	if err != nil || !hears {
		return err
	}
	return n.post(ctx, "cut", q)
}
