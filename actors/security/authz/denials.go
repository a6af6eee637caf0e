package authz

// Denies reports whether a Deny ACL forbids the operation, as opposed to the absence of an Allow
// ACL. It returns false for super users.
func (r *Rules) Denies(c Client, o Operation, resource Resource) bool {
	return r.denies(c, o, resource.Kind, func(i *resourceIndex, q *accessQuery) { i.evaluate(q, resource.Name) })
}

// DeniesLiterally is like Denies, but ignores prefixed and wildcard resource patterns.
func (r *Rules) DeniesLiterally(c Client, o Operation, resource Resource) bool {
	return r.denies(c, o, resource.Kind, func(i *resourceIndex, q *accessQuery) {
		if g := i.literal[resource.Name]; g != nil {
			q.applyGrants(g)
		}
	})
}

func (r *Rules) denies(c Client, o Operation, k Kind, evaluate func(*resourceIndex, *accessQuery)) bool {
	q := accessQuery{from: c.Host, requested: setOf(o), deniable: true}
	for _, a := range r.appendACLsOf(make([]*principalACLs, 0, 16), c) {
		if a != nil && a.super {
			return false
		}
		evaluate(a.indexFor(k), &q)
	}
	return q.denied
}
