package cli

// places: replicas go where they are told to, and the first of them leads.
func places(s shell) {
	s.expects(
		expect{line: "topic create placed -p 2 -r 2", out: "placed created"},
		expect{line: "topic move placed", err: "say where to", code: 2},
		expect{line: "topic move placed --partition 2 --replicas 3", err: "placed has no partition 2: it has 2", code: 2},
		expect{line: "topic move placed --replicas 4", err: "placed-0: INVALID_REPLICA_ASSIGNMENT", code: 1},
		expect{line: "topic move placed --replicas 3 --dry-run", out: "TOPIC PARTITION FROM TO placed 0"},
		expect{line: "topic move placed --to 9 --dry-run", err: "there is no broker 9", code: 1},
		expect{line: "topic move placed --replicas 4 --dry-run", err: "placed-0 cannot have 4 replicas: there are 3 brokers", code: 1},
		expect{line: "topic move placed --replicas 3", out: "placed 1"},
	)
	s.awaits(expect{line: "topic describe placed --format awk --section summary"})
	s.awaits(expect{line: "topic list placed", out: "placed 2 3 0 0"})
	s.awaits(expect{line: "topic moves placed", out: "TOPIC PARTITION REPLICAS ADDING REMOVING"})
	s.expects(expect{line: "topic move placed --partition 0 --to 3,1", out: "placed 0"})
	s.awaits(expect{line: "topic describe placed --section partitions", out: "OFFLINE START END 0 3"})
	s.awaits(expect{line: "topic elect placed", out: "placed-0 led already"})
	s.expects(
		expect{line: "topic move placed --cancel --format json", out: `"to": null`},
		expect{line: "topic elect placed --partition 7", err: "placed-7: UNKNOWN_TOPIC_OR_PARTITION", code: 1},
		expect{line: "topic rm placed --yes", out: "placed deleted"},
	)
}

// brokers: any cluster tells who its brokers are, what they hold and what they speak.
func brokers(s shell) {
	quorum(s)
	feature, levels := either(s, "troupe.version", "group.version"), either(s, "5 1 5", "1 0 1")
	s.expects(
		expect{line: "broker list", out: "BROKER HOST PORT RACK CONTROLLER LEADS REPLICAS 1 127.0.0.1", err: "cluster "},
		expect{line: "produce stored a b c", err: "3 records"},
		expect{line: "broker storage stored --format json", out: `"topic": "stored", "partition": 0, "bytes":`},
		expect{line: "broker storage nowhere", err: "UNKNOWN_TOPIC_OR_PARTITION", code: 1},
		expect{line: "broker apis", out: "KEY NAME MIN MAX BROKERS 0 Produce"},
		expect{line: "broker apis --release", out: "BROKER GUESS 1 " + either(s, "at least v", "v4.")},
		expect{line: "broker apis --release --format json", out: `"broker": 3, "guess": "`},
		expect{line: "broker apis --release 1", err: "unknown command", code: 2},
		expect{line: "broker features", out: feature + " " + levels},
		expect{line: "broker features --set " + feature + "=" + levels[:1] + " --dry-run", out: feature + " would be set"},
		expect{line: "broker features --set " + feature + "=99", err: feature + ": ", code: 1},
		expect{line: "broker features --set troupe.version", err: "not name=level", code: 2},
		expect{line: "explain error 16", out: "error 16 is NOT_COORDINATOR: This is not the correct coordinator. Clients try again"},
		expect{line: "explain error unknown_topic_or_partition --format json", out: `"about": "error 3"`},
		expect{line: "explain error 999", err: "Kafka has no error 999", code: 1},
		expect{line: "explain error", out: "CODE NAME RETRIABLE MEANING -1 UNKNOWN_SERVER_ERROR no"},
		expect{line: "explain error --format awk", out: "16 NOT_COORDINATOR yes This is not the correct coordinator. 17 INVALID_TOPIC_EXCEPTION no"},
		expect{line: "explain error --format json", out: `"code": 133, "name": "SHARE_SESSION_LIMIT_REACHED"`},
		expect{line: "explain error 16 17", err: "at most 1", code: 2},
	)
}
