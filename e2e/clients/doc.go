// Package clients tests unmodified Kafka clients in several languages against a Troupe cluster.
//
// The clients share the contract test in contract_test.go. The tests require the clients build tag
// because they download clients into .task/clients on first use. Run them with `./task
// e2e:clients`. If a system tool is missing, the test fails with installation instructions. To test
// one client:
//
//	go test -tags clients -run TestClients/kcat ./e2e/clients
//
// client_table_test.go generates the client table in docs/reference/compatibility.md from the test
// definitions and pinned versions.
package clients
