package archtest

import (
	"go/ast"
	"go/build"
	"path"
	"slices"
	"strings"
	"testing"
)

// everywhere is what package syscall has on Windows, too, besides the numbers of errors.
var everywhere = []string{"Conn", "Errno", "SIGHUP", "SIGINT", "SIGPIPE", "SIGTERM"}

// builtForWindows returns the files that some packages and all of ours that they stand on have
// there.
func builtForWindows(t *testing.T, dirs ...string) (all []source) {
	t.Helper()
	windows := build.Default
	windows.GOOS = "windows"
	for at := 0; at < len(dirs); at++ {
		for _, s := range sources(t) {
			if s.test || s.dir != dirs[at] {
				continue
			}
			if built, err := windows.MatchFile(s.dir, path.Base(s.path)); err != nil || !built {
				continue
			}
			all = append(all, s)
			for _, i := range s.file.Imports {
				if dir, ours := strings.CutPrefix(strings.Trim(i.Path.Value, `"`), module); ours && !slices.Contains(dirs, dir) {
					dirs = append(dirs, dir)
				}
			}
		}
	}
	return all
}

// The binary and the cluster in a test are built for Windows, too (ADR 61). To compile them for it
// takes minutes, and is left to `task e2e:windows`: this finds what breaks that as a rule.
func TestWhatOnlyUnixHasIsInFilesOfItsOwn(t *testing.T) {
	for _, s := range builtForWindows(t, "cmd/troupe", "e2e/troupetest") {
		if strings.HasSuffix(s.path, "_windows.go") {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if e, ok := n.(*ast.SelectorExpr); ok && onlyUnix(e) {
				t.Errorf("%s: Windows may not have %s.%s: put it into a file for unix", s.set.Position(n.Pos()), e.X, e.Sel)
			}
			return true
		})
	}
}

func onlyUnix(e *ast.SelectorExpr) bool {
	x, ok := e.X.(*ast.Ident)
	if !ok {
		return false
	}
	isErrno := e.Sel.Name[0] == 'E' && e.Sel.Name == strings.ToUpper(e.Sel.Name)
	return x.Name == "unix" || x.Name == "syscall" && !isErrno && !slices.Contains(everywhere, e.Sel.Name)
}
