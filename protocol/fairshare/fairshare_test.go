package fairshare

import "testing"

const capacity = 1 << 20

var admin = Tenant{ID: 1000, Admin: true}

// exhaust allocates everything that is available to t and returns the amount.
func exhaust(u *Usage, t Tenant) int64 {
	n := max(capacity-u.Load(t, capacity), 0)
	u.Add(t, n)
	return n
}

func TestLoadLeavesHeadroomAndAdminReserve(t *testing.T) {
	var u Usage
	for i, want := range []int64{capacity, capacity / 8, capacity / 64} {
		if got := exhaust(&u, Tenant{ID: ID(i)}); got != want {
			t.Errorf("tenant %d allocated %d, want %d", i, got, want)
		}
	}
	for i := range ID(100) {
		exhaust(&u, Tenant{ID: i})
	}
	if u.Total() > capacity*8/7+1 {
		t.Errorf("total = %d, want at most 8/7 of %d", u.Total(), capacity)
	}
	if got := exhaust(&u, admin); got != capacity/16 {
		t.Errorf("administrator allocated %d, want %d", got, capacity/16)
	}
}

func TestLoadConfinesExcessToItsTenant(t *testing.T) {
	var u Usage
	large, other := Tenant{ID: 1}, Tenant{ID: 2}
	for range 2 { // before and after the first Load call
		u.Add(large, 3*capacity)
		if got := u.Load(other, capacity); got != capacity*7/8 {
			t.Errorf("load = %d, want %d", got, capacity*7/8)
		}
		u.Add(large, -3*capacity)
		if u.Load(other, capacity) != 0 || len(u.byTenant) != 0 {
			t.Errorf("usage after release = %+v, want empty", u)
		}
	}
}

func TestVictimIsLargestTenant(t *testing.T) {
	var u Usage
	for i := range ID(64) {
		u.Add(Tenant{ID: i}, 1)
	}
	check := func(requester Tenant, want ID) {
		t.Helper()
		if got := u.Victim(requester, 1); got != want {
			t.Errorf("Victim(%v) = %d, want %d", requester, got, want)
		}
	}
	check(Tenant{ID: 99}, 99)
	check(admin, 63)
	u.Add(Tenant{ID: 7}, 1)
	u.Add(admin, 4)
	check(Tenant{ID: 99}, 7)
	u.Add(admin, 60)
	check(Tenant{ID: 99}, admin.ID)
}

func TestIDOfIsStable(t *testing.T) {
	if got := IDOf("abc"); got != 0xba7816bf8f01cfea {
		t.Errorf("IDOf = %x, want the SHA-256 prefix", got)
	}
}

func TestVictimScansTenantsOnlyAfterChange(t *testing.T) {
	var u Usage
	u.Add(Tenant{ID: 1}, 10)
	u.Victim(Tenant{ID: 3}, 1)

	// This entry bypasses Add, so only another scan can find it.
	u.byTenant[2] = tenantUsage{used: 20}
	if got, want := u.Victim(Tenant{ID: 3}, 1), ID(1); got != want {
		t.Errorf("victim of an unchanged pool: got %d, want %d", got, want)
	}

	u.Add(Tenant{ID: 1}, 1)
	if got, want := u.Victim(Tenant{ID: 3}, 1), ID(2); got != want {
		t.Errorf("victim after a change: got %d, want %d", got, want)
	}
}
