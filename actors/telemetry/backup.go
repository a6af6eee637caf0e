package telemetry

var backupFamilies = []metricFamily{
	{"troupe.backup.age", gauge, "s", nil,
		"Age of the latest restore point, in seconds. If no point is known, the time since this node began to " +
			"schedule backups. 0 unless backups are enabled and this node is the metadata leader.",
		func(r *scrapeData, p *pointSet) { p.addValue(secondsIf(r.Backups.Enabled, r.Backups.AgeMS)) }},
	{"troupe.backup.interval", gauge, "s", nil,
		"Configured interval between restore points, in seconds. 0 unless backups are enabled and this node is " +
			"the metadata leader.",
		func(r *scrapeData, p *pointSet) { p.addValue(secondsIf(r.Backups.Enabled, r.Backups.IntervalMS)) }},
	{"troupe.backup.runs", counter, "{backup}", []string{"outcome"},
		"Total number of backups that this node coordinated, by outcome: created, partial or failed.",
		func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.Backups.Created), "created")
			p.addValue(float64(r.Backups.Partial), "partial")
			p.addValue(float64(r.Backups.Failed), "failed")
		}},
	{"troupe.backup.omitted_topics", gauge, "{topic}", nil,
		"Number of selected topics that the latest restore point lacks. Reported by the metadata leader.",
		func(r *scrapeData, p *pointSet) { p.addValue(float64(len(r.Backups.Omitted))) }},
	{"troupe.backup.pending_partitions", gauge, "{partition}", nil,
		"Number of partitions that the running backup has not finished uploading. Reported by the metadata leader.",
		func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.Backups.Progress.Total - r.Backups.Progress.Done))
		}},
	{"troupe.backup.transferred", counter, "By", []string{"operation"},
		"Total size of the backup segments that this node transferred, in bytes, by operation: upload or restore.",
		func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.Backups.UploadedBytes), "upload")
			p.addValue(float64(r.Backups.RestoredBytes), "restore")
		}},
}

func secondsIf(enabled bool, ms int64) float64 {
	if !enabled {
		return 0
	}
	return float64(ms) / 1000
}
