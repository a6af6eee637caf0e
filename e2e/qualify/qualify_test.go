//go:build qualify && linux

package qualify

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var (
	duration      = flag.Duration("duration", time.Hour, "minimum duration of the faults")
	faultInterval = flag.Duration("fault-interval", 40*time.Second, "minimum time between the starts of two faults")
	seed          = flag.Uint64("seed", rand.Uint64N(1e9), "seed of the fault sequence; random by default")
	reportPath    = flag.String("report", "../../docs/bench/qualification.md", "path of the report")
)

// waitTimeout limits every wait. It allows for a JVM restart on an overloaded machine.
const waitTimeout = 5 * time.Minute

// run is the state of a qualification. It wraps the test to copy failures to the report.
type run struct {
	testing.TB
	report    *report
	dir       string // certificates, buckets and the files of the applications
	classPath string
	tls       *tls.Config
	http      *http.Client
	db        *database
}

func TestQualification(t *testing.T) {
	r := newRun(t)
	r.compileApplications()
	r.createCertificates()
	r.db = r.startDatabase()
	primary := r.startSite("primary", allUsers,
		cluster.Set("backup.enable", "true"), cluster.Set("backup.interval.ms", "20000"))
	standby := r.startSite("standby", allUsers)
	primary.createResources()
	primary.fillRemoteCache()
	standby.configureShareGroup()
	standby.admin(append(primary.clientFlags("--source-opt", mirrorUser), "mirror", "create", mirrorName, "--acls")...)

	p := primary.startPipeline()
	p.createConnector()
	w := startWorkload(p, newJobState())
	w.awaitProgress()
	injectFaults(w, standby)
	w.drain()
	w.jobs.produceBacklog()
	w.verifyResults(primary)
	r.db.saveSlot()

	primary.finishBackups()
	standby.admin("mirror", "promote", mirrorName, "--yes")
	standby.admin(slices.Concat([]string{"mirror", "verify", mirrorName},
		primary.clientFlags("--source-opt", mirrorUser), standby.clientFlags("--config-opt", adminUser))...)
	r.logEvent("standby: promoted; `troupe mirror verify` found no difference")
	w.verifyResults(standby)

	// The other users, the ACLs and the group settings must come from the backup.
	restored := r.startSite("restored", []string{adminUser},
		cluster.Set("backup.source.url", objstore.FileURL(primary.bucket())))
	restored.admin("backup", "restore", "--from-source", "--all", "--cluster="+primary.listBackups().ClusterID)
	r.logEvent("restored: restored the latest point")
	w.verifyResults(restored)

	w.resumeOn(standby)
	w.resumeOn(restored)
	r.checkResources()
	r.report.completed = true
}

func newRun(t *testing.T) *run {
	r := &run{TB: t, report: newReport()}
	// This cleanup runs last, so the report includes the final checks of the clusters.
	t.Cleanup(func() {
		r.must("write the report", os.WriteFile(*reportPath, r.report.render(t.Failed()), 0o644))
		t.Logf("the report is in %s", *reportPath)
	})
	var err error
	r.dir, err = os.MkdirTemp("", "troupe-qualify-")
	r.must("create a directory", err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the buckets and application logs are in %s", r.dir)
			return
		}
		r.must("delete the directory", os.RemoveAll(r.dir))
	})
	content, err := os.ReadFile(os.Getenv("E2E_BIN"))
	r.must("read the binary that E2E_BIN names", err)
	// Restarted nodes must run the same binary, even if it is rebuilt during the test.
	r.must("copy the binary", os.WriteFile(r.binary(), content, 0o700))
	t.Setenv("E2E_BIN", r.binary())
	r.report.version, r.report.hash = r.execute(r.binary(), "--version"), sha256.Sum256(content)
	t.Logf("%s, seed %d, logs in %s", r.report.version, *seed, r.dir)
	return r
}

func (r *run) binary() string { return r.path("troupe") }

func (r *run) Error(args ...any) {
	r.Helper()
	r.report.addFailure(fmt.Sprint(args...))
	r.TB.Error(args...)
}

func (r *run) Errorf(format string, args ...any) {
	r.Helper()
	r.Error(fmt.Sprintf(format, args...))
}

func (r *run) Fatal(args ...any) {
	r.Helper()
	r.Error(args...)
	r.FailNow()
}

func (r *run) Fatalf(format string, args ...any) {
	r.Helper()
	r.Fatal(fmt.Sprintf(format, args...))
}

func (r *run) must(operation string, err error) {
	r.Helper()
	if err != nil {
		r.Fatalf("%s: %v", operation, err)
	}
}

func (r *run) await(operation string, check func(context.Context) error) {
	r.Helper()
	polltest.Within(r, waitTimeout, operation, check)
}

// logEvent prints progress and adds it to the report's timeline.
func (r *run) logEvent(format string, args ...any) {
	r.Helper()
	e := event{time.Since(r.report.start).Round(time.Second), fmt.Sprintf(format, args...)}
	r.report.events = append(r.report.events, e)
	r.Logf("%v %s", e.elapsed, e.text)
}

// repeat calls step in the background at the given interval. An error fails the test. The returned
// function waits for the current step.
func (r *run) repeat(operation string, interval time.Duration, step func(context.Context) error) (stop func()) {
	stopped, cancel := context.WithCancel(r.Context())
	var done sync.WaitGroup
	done.Go(func() {
		for tick := time.Tick(interval); stopped.Err() == nil; {
			ctx, cancel := context.WithTimeout(r.Context(), waitTimeout)
			err := step(ctx)
			cancel()
			if err != nil && r.Context().Err() == nil {
				r.Errorf("%s: %v", operation, err)
				return
			}
			select {
			case <-tick:
			case <-stopped.Done():
			}
		}
	})
	stop = func() { cancel(); done.Wait() }
	r.Cleanup(stop)
	return stop
}
