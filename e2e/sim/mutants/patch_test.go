package mutants

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPatchIgnoresCommentsAndFormatting(t *testing.T) {
	for _, tc := range []struct{ name, src, old, want string }{
		{"source comments", "/* é */ a /* b */ + // c\nd // e", "a + d", "/* é */ X // e"},
		{"pattern comments", "a()", "a() // b", "X"},
		{"wrapped call", "f(\na,\nb, // c\n).g()", "f(a, b)", "X.g()"},
		{"wrapped literal", "T[\nK,\n]{\na,\n}", "T[K]{a}", "X"},
		{"wrapped pattern", "f(a)", "f(\na,\n)\n", "X"},
		{"semicolons", "{\na()\nb()\n}", "{ a(); b() }", "X"},
		{"partial list", "f(a, b)", "a,", "f(X b)"},
		{"whole tokens", `ab + a + "a" // a`, "a", `ab + X + "a" // a`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := Patch{Old: tc.old, New: "X\n"}.apply(tc.src)
			if err != nil || got != tc.want {
				t.Errorf("got %q, %v; want %q", got, err, tc.want)
			}
		})
	}
}

func TestPatchRequiresExactlyOneMatch(t *testing.T) {
	for _, tc := range []struct{ name, src, old, wantErr string }{
		{"missing", "a", "a + b", "0 matches"},
		{"ambiguous", "f(a); f(\na,\n)", "f(a)", "2 matches"},
		{"separating comma", "f(a, -b)", "f(a - b)", "0 matches"},
		{"space in string", `"a b"`, `"a  b"`, "0 matches"},
		{"comment only", "a // b", "// b", "no Go tokens"},
		{"invalid pattern", "a", `"a`, "scan pattern"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, err := Patch{Old: tc.old}.apply(tc.src)
			if err == nil || !strings.Contains(err.Error(), tc.wantErr) {
				t.Errorf("got error %v, want %q", err, tc.wantErr)
			}
		})
	}
}

func TestOverlayCombinesPatchesAndReportsInvalidSyntax(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "p.go"), []byte("// Doc.\npackage p\nvar a = 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	sources, err := overlaySources(root, []Mutant{
		{Name: "first", Patches: []Patch{{File: "p.go", Old: "a", New: "b"}}},
		{Name: "broken", Patches: []Patch{{File: "p.go", Old: "1", New: "("}}},
		{Name: "second", Patches: []Patch{{File: "p.go", Old: "1", New: "2"}}},
	})
	if err == nil || !strings.Contains(err.Error(), "mutant broken") {
		t.Errorf("got error %v, want an error for mutant broken", err)
	}
	want := "// Doc.\npackage p; import \"" + modulePrefix + selectorDir + "\"\nvar b = 2"
	if got := sources["p.go"]; got != want {
		t.Errorf("got source %q, want %q", got, want)
	}
}

func TestMutantsAreGuardedByUniqueNames(t *testing.T) {
	seen := make(map[string]bool)
	for _, m := range All {
		if seen[m.Name] {
			t.Errorf("duplicate mutant name %s", m.Name)
		}
		seen[m.Name] = true
		guard := `mutant.Enabled("` + m.Name + `")`
		for _, p := range m.Patches {
			if !strings.Contains(p.New, guard) {
				t.Errorf("patch to %s does not call %s", p.File, guard)
			}
		}
	}
}
