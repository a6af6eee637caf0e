package nodectx

import (
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/storage/panics"
)

func TestPanicStopsNode(t *testing.T) {
	explode := func() { panic("injected") }
	for name, start := range map[string]func(*Node){
		"task":      func(n *Node) { n.StartTask(explode) },
		"goroutine": func(n *Node) { actors.RunConcurrently(n.Runtime, explode) },
		"timer":     func(n *Node) { n.After(0, explode) },
		"component": func(n *Node) { _ = n.RunAs("component", func() error { panic("injected") }) },
	} {
		var reported error
		n := New(Options{Runtime: actors.Goroutines{}, Fatal: func(err error) { reported = err }})
		start(n)
		<-n.Stopping
		<-n.Panicked
		n.WaitForTasks()
		if want := name + " panicked: injected"; reported == nil || reported.Error() != want {
			t.Errorf("got error %v, want %q", reported, want)
		}
	}
}

func TestPropagatedPanicReachesRuntime(t *testing.T) {
	n := New(Options{Runtime: actors.Goroutines{}, Fatal: func(err error) { t.Error(err) }, PropagatePanics: true})
	err := panics.Catch("runtime", func() error { return n.RunAs("component", func() error { panic("injected") }) })
	if want := "runtime panicked: injected"; err.Error() != want {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func TestRunAsLabelsGoroutine(t *testing.T) {
	var profile strings.Builder
	n := New(Options{ID: 7, Runtime: actors.Goroutines{}, ProfileLabels: pprof.Labels("app", "shop")})
	if err := n.RunAs("scrubber", func() error { return pprof.Lookup("goroutine").WriteTo(&profile, 1) }); err != nil {
		t.Fatal(err)
	}
	if want := `{"app":"shop", "component":"scrubber", "node":"7"}`; !strings.Contains(profile.String(), want) {
		t.Errorf("the goroutine profile lacks the labels %s:\n%s", want, &profile)
	}
}
