//go:build kafka && unix

package kafkasuite

import (
	"slices"
	"testing"
)

var sampleCatalog = []string{"k.FetchTest.testA", "k.FetchTest.testAB", "k.ShareFetchTest.testA"}

func TestSelectionMatchesWholeComponents(t *testing.T) {
	for pattern, want := range map[string][]string{
		"*":                 sampleCatalog,
		"FetchTest":         sampleCatalog[:2],
		"k.FetchTest.testA": sampleCatalog[:1],
		"FetchTest.testA*":  sampleCatalog[:2],
		"area:share":        sampleCatalog[2:],
		"Fetch":             nil,
		"":                  nil,
	} {
		got, err := selectTests(sampleCatalog, []string{pattern})
		if !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%q: got %v, %v, want %v", pattern, got, err, want)
		}
	}
}

func TestExclusionsRejectInvalidEntries(t *testing.T) {
	for _, text := range []string{"  FetchTest", "flaky: reason\n  FetchTest", "design: reason\n  RemovedTest"} {
		if _, err := parseExclusions(text, sampleCatalog); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestExclusionsDoNotHideOtherFailures(t *testing.T) {
	x, err := parseExclusions("internals: reason\n  needs JMX", sampleCatalog)
	must(t, err)
	passed, listed := invocation{Status: statusPassed}, invocation{Status: statusFailed, Needs: "JMX"}
	for _, c := range []struct {
		invocations []invocation
		want        status
	}{
		{nil, statusNotRun},
		{[]invocation{listed}, statusExcluded},
		{[]invocation{listed, passed}, statusPassed},
		{[]invocation{listed, passed, {Status: statusFailed}}, statusFailed},
		{[]invocation{{Status: statusFailed, Needs: "unlisted"}}, statusFailed},
	} {
		if got := x.statusOf(sampleCatalog[0], result{Invocations: c.invocations}); got != c.want {
			t.Errorf("%v: got %s, want %s", c.invocations, got, c.want)
		}
	}
}

func TestResultsResumeAfterIncompleteLine(t *testing.T) {
	dir := t.TempDir()
	for i, test := range sampleCatalog {
		l, err := openResults(dir, true)
		must(t, err)
		if len(l.byTest) != i {
			t.Errorf("got %d results, want %d", len(l.byTest), i)
		}
		must(t, l.append(result{Test: test}))
		_, err = l.file.WriteString(`{"test":`)
		must(t, err)
		must(t, l.file.Close())
	}
}

func TestExpectationsDetectEveryChange(t *testing.T) {
	x, err := parseExclusions("internals: reason\n  needs JMX\n  ShareFetchTest", sampleCatalog)
	must(t, err)
	observed := observedStatuses(sampleCatalog, x, map[string]result{
		sampleCatalog[0]: {Invocations: []invocation{{Status: statusPassed}, {Status: statusFailed, Needs: "JMX"}}},
		sampleCatalog[1]: {Invocations: []invocation{{Status: statusFailed}}},
	})
	const recorded = "k.FetchTest.testA passed excluded:JMX\n"
	if got := observed.String(); got != expectedHeader+recorded {
		t.Errorf("got %q, want %q", got, recorded)
	}
	for text, want := range map[string]int{
		recorded: 0,
		recorded + "k.UnselectedTest.testA passed": 0,
		recorded + "k.ShareFetchTest.testA passed": 1,
		"":                                1,
		"k.FetchTest.testA passed":        1,
		"k.FetchTest.testA passed passed": 1,
		"k.FetchTest.testA passed excluded:other": 1,
	} {
		if got := parseExpectations(text).differences(observed); len(got) != want {
			t.Errorf("%q: got %q, want %d differences", text, got, want)
		}
	}
}
