package authn

import (
	"slices"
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
