package replica

import "testing"

func TestDownloadsShareTheBudget(t *testing.T) {
	budget := &DownloadBudget{Bytes: 8}
	a, b := downloadShare{budget: budget}, downloadShare{budget: budget}

	checkEqual(t, "window of the only download", a.update(true), 8)
	checkEqual(t, "window of a second download", b.update(true), 4)
	checkEqual(t, "window of the first of two downloads", a.update(true), 4)

	checkEqual(t, "window of a finished download", a.update(false), 0)
	checkEqual(t, "window of a download that finishes twice", a.update(false), 0)
	checkEqual(t, "window of the remaining download", b.update(true), 8)
}
