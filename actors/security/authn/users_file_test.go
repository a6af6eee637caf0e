package authn

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestReadUsersIgnoresSurroundingSpaces(t *testing.T) {
	want := []User{{Name: "the admin", Password: "a b:#c"}}
	for name, text := range map[string]string{
		"no spaces":        "the admin:a b:#c",
		"after the colon":  "the admin: a b:#c\n",
		"before the colon": "the admin :a b:#c\n",
		"trailing":         "the admin:a b:#c \t\r\n",
		"indented":         "\tthe admin:a b:#c\n",
		"indented comment": "  # note: rotate yearly\n\t# users\nthe admin:a b:#c\n",
	} {
		if got, err := ReadUsers([]byte(text)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q and error %v, want %q", name, got, err, want)
		}
	}
}

func TestReadUsersRejectsBlankFields(t *testing.T) {
	for _, text := range []string{"admin: \n", " :secret\n"} {
		if got, err := ReadUsers([]byte(text)); err == nil {
			t.Errorf("%q: got %q, want an error", text, got)
		}
	}
}

func TestUsersFileReloadSkipsOnlyInvalidLines(t *testing.T) {
	dir := t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(first, "alice:secret\nbob:secret\n")
	write(second, "carol:secret\n")
	options := Options{Settings: map[string]string{"sasl.plain.users.file": first + "," + second}}
	s, err := New(options)
	if err != nil {
		t.Fatal(err)
	}

	check := func(wantUsers, wantProblem string) {
		t.Helper()
		s.ReloadUsers()
		users := slices.DeleteFunc([]string{"alice", "bob", "carol"}, func(user string) bool {
			return s.Web().verifyPassword(user, "secret") == nil
		})
		if got := strings.Join(users, ","); got != wantUsers {
			t.Errorf("got users %q, want %q", got, wantUsers)
		}

		problem := errors.Join(s.CheckUsersFiles()...)
		text := fmt.Sprint(problem)
		if (problem == nil) != (wantProblem == "") || !strings.Contains(text, wantProblem) ||
			strings.Contains(text, "hunter2") {
			t.Errorf("got problem %q, want %q and no password", text, wantProblem)
		}
	}
	check("alice,bob,carol", "")

	for _, line := range []string{"alice:", "erin hunter2", "alice:hunter2\xe9", "alice:${env:hunter2}"} {
		write(first, line+"\nbob:secret\n")
		check("bob,carol", first+" has invalid lines, which are skipped: line 1")
		if _, err := New(options); err == nil {
			t.Errorf("%q: a start succeeded, want an error", line)
		}
	}

	if err := os.Remove(second); err != nil {
		t.Fatal(err)
	}
	write(first, "alice:secret\n")
	check("alice,carol", second)

	write(second, "")
	check("alice", "")
}
