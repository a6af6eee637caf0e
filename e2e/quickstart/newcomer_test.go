//go:build newcomer

package quickstart

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const repository = "github.com/troupe-mq/troupe"

// home is a directory that is empty at first: no package, cache or setting is there.
type home struct {
	t   *testing.T
	dir string
	env []string
}

func newHome(t *testing.T) *home {
	dir := t.TempDir()
	own := regexp.MustCompile(`^(XDG_|GO(PATH|BIN|CACHE|MODCACHE|ENV|FLAGS)=|NODE_PATH=|CLASSPATH=)`)
	// Java takes its home from the list of users; Go's modules could not be deleted else
	env := append(slices.DeleteFunc(os.Environ(), own.MatchString), "HOME="+dir, "MAVEN_OPTS=-Duser.home="+dir, "GOFLAGS=-modcacherw")
	if err := os.Mkdir(filepath.Join(dir, "first"), 0o755); err != nil {
		t.Fatal(err)
	}
	return &home{t, dir, env}
}

func (h *home) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir, c.Env = filepath.Join(h.dir, "first"), h.env
	return c
}

// types has a shell carry out lines, and returns what they print.
func (h *home) types(lines string) string {
	h.t.Helper()
	c, errs := h.command("sh", "-ec", lines), new(strings.Builder)
	c.Stderr = errs
	out, err := c.Output()
	if err != nil {
		h.t.Fatalf("%s\n%v\n%s%s", lines, err, out, errs)
	}
	h.t.Logf("%s\n%s%s", lines, errs, out) // what a newcomer gets to read
	return string(out)
}

// running is what troupe dev says of its cluster.
type running struct {
	Nodes []struct{ Kafka, HTTP string }
}

// starts runs a new cluster until the test ends.
func (h *home) starts(troupe string) (r running) {
	h.t.Helper()
	c := h.command(troupe, "dev", "--ports", "auto", "--print", "json", "--until-stdin-closes")
	in, _ := c.StdinPipe() // fail only after Start
	out, _ := c.StdoutPipe()
	if err := c.Start(); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { in.Close(); c.Wait() })
	if err := json.NewDecoder(out).Decode(&r); err != nil {
		h.t.Fatal("troupe dev did not tell of a cluster:", err)
	}
	return r
}

// fromReadme is the first group of an expression in the README.
func fromReadme(t *testing.T, expression string) string {
	t.Helper()
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(expression).FindSubmatch(text)
	if found == nil {
		t.Fatalf("the README has nothing like %s", expression)
	}
	return string(found[1])
}

// With go install comes all that there is, the console too. Git is told to take this clone for the
// repository, so it is the last commit that is installed.
func TestGoInstall(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	h, began := newHome(t), time.Now()
	h.env = append(h.env, "GOPRIVATE="+repository, "GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+root+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+repository, "GIT_ALLOW_PROTOCOL=file")
	h.types(fromReadme(t, "`(go install [^`]*)`"))
	t.Logf("installed after %.0f s", time.Since(began).Seconds())
	answer, err := http.Get(h.starts(filepath.Join(h.dir, "go", "bin", "troupe")).Nodes[0].HTTP + "/console/")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if page, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusOK || !strings.Contains(string(page), "nodes up") {
		t.Errorf("the console says %s: %s", answer.Status, page)
	}
}

// Each language has a home and a cluster of its own, without the topic. What is to be typed stands
// in the comments at the top of its program.
func TestAFirstMessage(t *testing.T) {
	troupe, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []struct{ language, file string }{
		{"Python", "greetings.py"}, {"Java", "Greetings.java"}, {"Node.js", "greetings.js"}, {"Go", "main.go"}, {"kcat", ""},
	} {
		t.Run(p.language, func(t *testing.T) {
			h, began := newHome(t), time.Now()
			text := fromReadme(t, "(?s)<summary>"+p.language+"[<,].*?```[a-z]+\n(.*?)```")
			text = strings.ReplaceAll(text, "localhost:9092", h.starts(troupe).Nodes[0].Kafka)
			if p.file != "" {
				text = h.saves(p.file, text)
			}
			if out := h.types(text); !strings.Contains(out, "hello from "+p.language) {
				t.Errorf("the README's program prints %q", out)
			}
			t.Logf("a first message in %s after %.0f s", p.language, time.Since(began).Seconds())
		})
	}
}

// saves writes a program into a file, and returns the comments at its top.
func (h *home) saves(file, program string) (comments string) {
	h.t.Helper()
	if err := os.WriteFile(filepath.Join(h.dir, "first", file), []byte(program), 0o644); err != nil {
		h.t.Fatal(err)
	}
	for line := range strings.Lines(program) {
		mark, rest, _ := strings.Cut(line, " ")
		if mark != "#" && mark != "//" {
			break
		}
		comments += rest
	}
	return comments
}
