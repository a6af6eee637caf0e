package cli

// testRawRequests checks that requests are sent as specified and that mutating requests require
// --yes.
func testRawRequests(s shell) {
	const (
		create      = `broker request CreateTopics '{"Topics": [{"Topic": "raw", "NumPartitions": 1, "ReplicationFactor": 3}]}'`
		listOffsets = `broker request ListOffsets '{"topics": [{"topic": "raw", "partitions": [{"timestamp": -1}]}]}'`
	)
	s.checkCommands(
		expect{line: create, out: `"Topic": "raw"`, err: "rerun with --yes", code: 1},
		expect{line: create + " --dry-run --yes", out: `"NumPartitions": 1`},
		expect{
			line: `broker request Metadata '{"Topics": [{"Topic": "raw"}]}' --version 3`,
			err:  "rerun with --yes",
			code: 1,
		},
		expect{
			line: `broker request Metadata '{"Topics": [{"Topic": "raw"}], "AllowAutoTopicCreation": true}'`,
			err:  "rerun with --yes",
			code: 1,
		},
		expect{line: "topic list raw", err: "UNKNOWN_TOPIC_OR_PARTITION", code: 1},
		expect{line: create + " --yes", out: `"ErrorCode": 0`},
		expect{
			line: create + " --yes",
			out:  `"ErrorCode": 36`,
			err:  "CreateTopics.Topics[0].ErrorCode: TOPIC_ALREADY_EXISTS",
			code: 1,
		},
		expect{line: "topic list raw", out: "raw 1 3 0"},
		expect{line: "produce raw a b", err: "2 records"},
		expect{line: listOffsets + " --dry-run", out: `"CurrentLeaderEpoch": -1`},
		expect{line: listOffsets, out: `"Offset": 2`},
		expect{
			line: "broker raw-req 3 --version 4 --to 2",
			in:   `{"Topics": [{"Topic": "raw"}]}`,
			out:  `{ "Version": 4,`,
		},
		expect{
			line: `broker request apiversions '{"Version": 1}'`,
			out:  `{ "Version": 1, "ErrorCode": 0, "ApiKeys": [`,
		},
		expect{line: "broker request ApiVersions", out: `"ApiKeys": [`},
		expect{line: "broker request ApiVersions --to 9", err: "broker not found", code: 1},
		expect{
			line: "broker request LeaderAndIsr --version 1 --yes",
			err:  "does not support version 1 of LeaderAndISR",
			code: 1,
		},
		expect{line: "broker request Metadata --version 99", err: "--version for Metadata must be 0 to", code: 2},
		expect{line: "broker request Fetch", err: "--to must specify a broker ID", code: 2},
		expect{line: "broker request Gossip", err: `unknown request "Gossip"`, code: 2},
		expect{
			line: `broker request Metadata '{"Topics": [{"Name": "raw"}]}'`,
			err:  `Metadata.Topics[0] has no field "Name"; valid fields: TopicID, Topic`,
			code: 2,
		},
		expect{
			line: `broker request Metadata '{"Topics": "raw"}'`,
			err:  "Metadata.Topics must be a JSON array",
			code: 2,
		},
		expect{line: "broker request Metadata {", err: "must be a JSON object", code: 2},
		expect{line: "topic rm raw -y", out: "raw deleted"},
	)
}
