package cli

// testUsers creates and deletes credentials for both SCRAM mechanisms and checks their iteration
// counts.
func testUsers(s shell) {
	s.checkCommands(
		expect{line: "user create User:frank", in: "secret\n", err: `write "frank"`, code: 2},
		expect{line: "user create frank", in: "secret\n", out: "frank password set"},
		expect{line: "user list", out: "USER MECHANISMS ITERATIONS frank SCRAM-SHA-512 8192"},
		expect{line: "user create frank --iterations 16384 --yes", in: "secret\n", out: "frank password set"},
		expect{line: "user list --format json", out: `"iterations": [ 16384 ]`},
		expect{
			line: "user create frank --iterations 4095",
			in:   "secret\n",
			err:  "--iterations must be 4096 to 16384",
			code: 2,
		},
		expect{
			line: "user create frank --iterations 16385",
			in:   "secret\n",
			err:  "--iterations must be 4096 to 16384",
			code: 2,
		},
		expect{
			line: "user set-password frank --mechanism scram-sha-256 --iterations 4096",
			in:   "secret\n",
			out:  "frank password set",
			err:  "still valid for SCRAM-SHA-512",
		},
		expect{line: "user list", out: "4096"},
		expect{line: "user create frank", in: "other\n", out: "already exists", err: "rerun with --yes", code: 1},
		expect{line: "user delete frank", out: "frank would be deleted", err: "rerun with --yes", code: 1},
		expect{
			line: "user delete frank nobody --yes",
			out:  "frank deleted",
			err:  "nobody: RESOURCE_NOT_FOUND",
			code: 1,
		},
		expect{line: "user list --format json", out: "[]"},
	)
}
