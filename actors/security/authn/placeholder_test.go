package authn

import "testing"

func TestReadUsersRejectsPlaceholder(t *testing.T) {
	if _, err := ReadUsers([]byte("admin:${env:PASSWORD}\n")); err == nil {
		t.Error("a placeholder was accepted as a password")
	}
}
