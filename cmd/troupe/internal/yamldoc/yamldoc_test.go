package yamldoc

import "testing"

func TestUnmarshalAcceptsOnlyOneDocument(t *testing.T) {
	for name, test := range map[string]struct {
		text      string
		wantError bool
	}{
		"empty file":                {text: ""},
		"only comments":             {text: "# comment\n"},
		"start and end markers":     {text: "# comment\n---\na: 1\n...\n"},
		"marker in a block scalar":  {text: "a: |\n  ---\n  b\n"},
		"second document":           {text: "a: 1\n---\nb: 2\n", wantError: true},
		"second document with CRLF": {text: "a: 1\r\n---\r\nb: 2\r\n", wantError: true},
		"empty first document":      {text: "---\n---\nb: 2\n", wantError: true},
		"text after the end marker": {text: "a: 1\n...\nb: 2\n", wantError: true},
		"malformed first document":  {text: "a: [\n", wantError: true},
	} {
		var values map[string]any
		if err := Unmarshal([]byte(test.text), &values); (err != nil) != test.wantError {
			t.Errorf("%s: got error %v, want an error: %t", name, err, test.wantError)
		}
	}
}
