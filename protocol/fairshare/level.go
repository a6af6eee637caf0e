package fairshare

// Level is a measurement of one pool. Every pool reports its usage to monitoring in this form.
type Level struct {
	Pool           string // name in metrics, logs and status
	Used, Capacity int64  // in the pool's unit; a capacity of zero means unlimited
	// Tenant is the largest tenant. It is valid if TenantUsed is positive.
	Tenant     ID
	TenantUsed int64
	// Object describes the largest topic, group or address, if the pool tracks one.
	Object string
}

// Ratio returns the used fraction of the capacity, which can exceed 1.
func (l Level) Ratio() float64 {
	if l.Capacity <= 0 {
		return 0
	}
	return float64(l.Used) / float64(l.Capacity)
}

// Level measures the pool. It takes time linear in the number of tenants.
func (u *Usage) Level(pool string, capacity int64) Level {
	l := Level{Pool: pool, Used: u.total, Capacity: capacity}
	for id, e := range u.byTenant {
		winsTie := e.used == l.TenantUsed && id < l.Tenant
		if e.used > l.TenantUsed || winsTie {
			l.Tenant = id
			l.TenantUsed = e.used
		}
	}
	return l
}

// Largest returns the name with the highest positive usage, or "". Ties select the lowest name.
func Largest[V any](all map[string]V, usage func(V) int64) (name string, used int64) {
	for k, v := range all {
		n := usage(v)
		winsTie := n == used && k < name
		if n > used || winsTie {
			name = k
			used = n
		}
	}
	return name, used
}
