package cli

// inheritedConfig returns the output row for the override that Kafka's controller applies to every
// topic. It is empty for Troupe.
func inheritedConfig(s shell) string {
	return troupeOrKafka(s, "", "min.insync.replicas 2 dynamic_default_broker ")
}

func testConfigs(s shell) {
	s.checkCommands(
		expect{line: "topic create settled -p 1", out: "settled created"},
		expect{line: "config alter topic settled --set retention.ms=5000 --yes", out: "settled altered"},
		expect{
			line: "config describe topic settled",
			out:  "NAME VALUE SOURCE " + inheritedConfig(s) + "retention.ms 5000 dynamic_topic",
		},
		expect{line: "config describe topic settled --defaults", out: "cleanup.policy delete"},
		expect{line: "config describe topic settled --format json", out: `"name": "retention.ms", "value": "5000"`},
		expect{line: "topic alter settled --set retention.ms=7d", out: "settled altered"},
		expect{line: "topic alter settled --set retention.ms=1s", err: "can delete existing records", code: 1},
		expect{line: "topic alter settled --set retention.bytes=1GB", err: "use B, KiB, MiB", code: 2},
		expect{line: "topic describe settled", out: "retention.ms 604800000 dynamic_topic"},
		expect{
			line: "kafka-configs --alter --topic settled --add-config retention.ms=7d",
			err:  "Not a number of type LONG",
			code: 1,
		},
		expect{line: "topic alter settled --set retention.ms=5s --yes", out: "settled altered"},
		expect{line: "config alter broker all --set log.retention.ms=777000 --yes", out: "all altered"},
		expect{line: "config describe broker 1", out: "log.retention.ms 777000 dynamic_default_broker"},
		expect{line: "topic alter settled --unset retension.ms --yes", err: "unknown topic setting", code: 2},
		expect{line: "config alter broker all --unset log.retension.ms --yes", err: "unknown broker setting", code: 2},
		expect{line: "config alter broker all --unset log.retention.ms --yes", out: "all altered"},
		expect{line: "config alter broker 1 --set log.retention.ms=never", err: "1:", code: 1},
		expect{line: "topic create dlq.x --set errors.deadletterqueue.group.enable=true"},
		expect{
			line: "config alter group sharers --set errors.deadletterqueue.topic.name=dlq.x",
			out:  "sharers altered",
		},
		expect{
			line: "config describe group sharers",
			out:  "NAME VALUE SOURCE errors.deadletterqueue.topic.name dlq.x group",
		},
		expect{
			line: "config alter group sharers --unset errors.deadletterqueue.topic.name --dry-run",
			out:  "sharers would be altered",
		},
		expect{
			line: "config alter group sharers --set errors.deadletterqueue.topic.name=__x",
			err:  "must not start with '__'",
			code: 1,
		},
		expect{
			line: "config alter group sharers --set errors.deadletterqueue.topic.name=a/b",
			err:  troupeOrKafka(s, "sharers: ", ""),
			code: troupeOrKafka(s, 1, 0),
		},
		expect{line: "config list client-metrics --format json", out: "[]", err: "no subscriptions found"},
		expect{
			line: "config alter client-metrics shop --set metrics=a.,b. --set interval.ms=1000",
			out:  "shop altered",
		},
		// Kafka cannot subtract from this list.
		expect{
			line: "config alter client-metrics shop --set " + troupeOrKafka(s, "metrics-=b.", "metrics=a."),
			out:  "shop altered",
		},
		expect{
			line: "config describe client-metrics shop",
			out:  "NAME VALUE SOURCE interval.ms 1000 client_metrics metrics a. client_metrics",
		},
		expect{line: "config list client-metrics", out: "shop NAME VALUE SOURCE interval.ms 1000"},
		expect{line: "config alter client-metrics bank --set metrics=c.", out: "bank altered"},
		expect{line: "config list client-metrics", out: "bank NAME VALUE SOURCE metrics c. client_metrics shop NAME"},
		expect{line: "config list client-metrics --format json", out: `[ { "name": "bank", "configs": [`},
		expect{line: "config alter client-metrics bank --unset metrics", out: "bank altered"},
		expect{line: "config list topic", err: "got 1 argument, but the usage is: troupe config describe", code: 2},
		expect{
			line: "config alter client-metrics shop --set match=color=red",
			err:  "Illegal client matching pattern: color=red",
			code: 1,
		},
		expect{line: "config alter client-metrics shop --unset metrics --unset interval.ms", out: "shop altered"},
		expect{line: "config describe broker 9", err: "broker not found", code: 1},
		expect{line: "config describe broker one", err: `invalid broker ID "one"`, code: 2},
		expect{line: "config describe planet earth", err: "must be topic, broker, group or client-metrics", code: 2},
	)
}
