package archtest

import (
	"go/ast"
	"go/build"
	"path"
	"slices"
	"strings"
	"testing"
)

// portableSyscallNames are the names in package syscall, other than errno constants, that are known
// to exist on Windows.
var portableSyscallNames = []string{"Conn", "Errno", "SIGHUP", "SIGINT", "SIGPIPE", "SIGTERM"}

// The CLI and troupetest support Windows (ADR 7). Cross-compiling takes minutes, so this test
// checks for the most common cause of a broken Windows build.
func TestWindowsBuildAvoidsUnixAPIs(t *testing.T) {
	windows := build.Default
	windows.GOOS = "windows"
	builtOnWindows := func(f sourceFile) bool {
		match, err := windows.MatchFile(path.Join(repoRoot, f.dir), path.Base(f.path))
		if err != nil {
			t.Fatal(err)
		}
		return match
	}
	for _, f := range transitiveFiles(t, builtOnWindows, "cmd/troupe", "e2e/troupetest") {
		if strings.HasSuffix(f.path, "_windows.go") {
			continue
		}
		for n := range ast.Preorder(f.syntax) {
			if e, ok := n.(*ast.SelectorExpr); ok && isUnixOnly(e) {
				t.Errorf("%s: %s may not exist on Windows; add a unix build constraint", position(e), qualifiedName(e))
			}
		}
	}
}

func isUnixOnly(e *ast.SelectorExpr) bool {
	pkg, name, _ := strings.Cut(qualifiedName(e), ".")
	isErrno := strings.HasPrefix(name, "E") && name == strings.ToUpper(name)
	return pkg == "unix" || pkg == "syscall" && !isErrno && !slices.Contains(portableSyscallNames, name)
}
