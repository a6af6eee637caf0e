package replica

import "testing"

func TestCacheLoansStayWithinBudget(t *testing.T) {
	budget := &CacheBudget{Bytes: 10}
	a := &cacheLoan{budget: budget}
	b := &cacheLoan{budget: budget}

	steps := []struct {
		name      string
		loan      *cacheLoan
		requested uint64
		want      uint64
	}{
		{name: "within the budget", loan: a, requested: 7, want: 7},
		{name: "only the remainder", loan: b, requested: 7, want: 3},
		{name: "no growth when exhausted", loan: a, requested: 8, want: 7},
		{name: "shrink", loan: a, requested: 2, want: 2},
		{name: "grow into released bytes", loan: b, requested: 20, want: 8},
		{name: "release the first loan", loan: a, requested: 0, want: 0},
		{name: "release the second loan", loan: b, requested: 0, want: 0},
	}
	for _, step := range steps {
		if got := step.loan.resize(step.requested); got != step.want {
			t.Errorf("%s: resize(%d) = %d, want %d", step.name, step.requested, got, step.want)
		}
	}

	checkEqual(t, "lent bytes", budget.lent.Load(), 0)
}
