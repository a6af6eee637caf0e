package registry

import "testing"

func TestReferenceDigestRejectsReplacedTarget(t *testing.T) {
	add := []Command{registration("shared", "a secret")}
	recreate := []Command{
		{Operation: DeleteSubject, Subject: "shared"},
		{Operation: DeleteSubject, Subject: "shared", Permanent: true},
		add[0],
	}
	for name, c := range map[string]struct {
		version    int32
		concurrent []Command
		want       Code
	}{
		"unchanged latest":  {Latest, nil, 0},
		"unrelated version": {1, add, 0},
		"new latest":        {Latest, add, StoreError},
		"created":           {2, add, StoreError},
		"recreated":         {1, recreate, StoreError},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTestLog(t)
			l.expect(0, registration("shared", "a"))
			authorized := registration("s", "b", Reference{"r", "shared", c.version})
			authorized.ReferenceDigest = l.ReferenceDigest("s", authorized.Schema.References)
			for _, command := range c.concurrent {
				l.expect(0, command)
			}
			l.expect(c.want, authorized)
		})
	}
}

func TestRegistrationSkipsDanglingReference(t *testing.T) {
	l := newTestLog(t)
	inherited := &Version{Subject: "old", Number: 1, ID: 1, Deleted: true, Schema: Schema{
		Text: "a", References: []Reference{{"r", "purged", 1}},
	}}
	l.append(inherited.record())
	if v := l.expect(0, registration("purged", "secret")); v.Number != 2 {
		t.Errorf("got version %d, want 2", v.Number)
	}
}
