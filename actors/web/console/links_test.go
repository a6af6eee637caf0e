package console

import (
	"io/fs"
	"strings"
	"testing"
)

// An absolute path fails below a proxy's path prefix. This covers branches that no test renders.
func TestPagesHaveNoAbsolutePaths(t *testing.T) {
	names, err := fs.Glob(files, "pages/*")
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}

	for _, name := range names {
		text, err := files.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), Path) {
			t.Errorf("%s contains %s; use {{root}}", name, Path)
		}
	}
}
