package replica

import "testing"

func TestCacheLoansStayWithinBudget(t *testing.T) {
	budget := &CacheBudget{Bytes: 10}
	a := &cacheLoan{budget: budget}
	b := &cacheLoan{budget: budget}

	for i, step := range []struct {
		loan            *cacheLoan
		wanted, granted uint64
	}{
		{a, 7, 7},
		{b, 7, 3},
		{a, 8, 7},
		{a, 2, 2},
		{b, 20, 8},
		{a, 0, 0},
		{b, 0, 0},
	} {
		if got := step.loan.resize(step.wanted); got != step.granted {
			t.Errorf("step %d: got %d of %d bytes, want %d", i, got, step.wanted, step.granted)
		}
	}

	if lent := budget.lent.Load(); lent != 0 {
		t.Errorf("%d bytes remain lent", lent)
	}
}
