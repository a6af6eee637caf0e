package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/actors/broker/startup"
)

const (
	// imageHTTPAddress is local, because a Kafka configuration never asks for an admin API or a
	// console.
	imageHTTPAddress = "127.0.0.1:9694"

	// imageBulkOffset is the distance from the controller port to the bulk port. It is fixed because a
	// node does not know the listeners of its peers, and large because listeners use adjacent ports.
	imageBulkOffset = 500

	listVotersRemedy = "list all brokers in KAFKA_CONTROLLER_QUORUM_VOTERS as ID@HOST:PORT, with a port that no " +
		"client listener uses; see " + kafkaImageGuide
)

// checkRoles rejects a node that is not a combined KRaft node, or that does not identify the other
// members. Such a node would otherwise form its own cluster.
func (l *imageLoader) checkRoles() {
	// The errors below replace the importer's errors, which do not name the variables.
	l.controllers = ""
	delete(l.values, "process.roles")
	delete(l.sources, "process.roles")

	roles := splitList(cmp.Or(l.properties["process.roles"], "broker,controller"))
	voters := splitList(l.properties["controller.quorum.voters"])
	servers := splitList(l.properties["controller.quorum.bootstrap.servers"])
	id := strings.TrimSpace(cmp.Or(l.explicitValue("node.id"), l.values["broker.id"], l.values["node.id"]))
	const combine = "Troupe has no dedicated controllers. Remove the controller containers, set " +
		"KAFKA_PROCESS_ROLES=broker,controller on the brokers, and " + listVotersRemedy

	hasExplicitPeers := l.values["peers"] != "" && !l.usesVoters()
	switch {
	case !slices.Contains(roles, "broker"):
		l.addErrorf("%s lacks the broker role: %s", l.label("process.roles"), combine)
	case l.values["join"] != "" || hasExplicitPeers:
		if len(voters)+len(servers) > 0 && !l.usesVoters() {
			l.warnf("peers or join overrides KAFKA_CONTROLLER_QUORUM_VOTERS and " +
				"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS")
		}
	case !slices.Contains(roles, "controller"):
		l.addErrorf("%s lacks the controller role: %s", l.label("process.roles"), combine)
	case len(voters) == 1 && !strings.HasPrefix(voters[0], id+"@"):
		l.addErrorf("%s does not include this node (ID %s): %s",
			l.label("controller.quorum.voters"), id, listVotersRemedy)
	case len(voters) == 0 && len(servers) > 0 && !l.isOnlyServer(servers):
		l.addErrorf("%s does not identify the initial members: %s",
			l.label("controller.quorum.bootstrap.servers"), listVotersRemedy)
	case len(voters)+len(servers) == 0:
		l.checkStandalone(id)
	}
}

// checkStandalone rejects a node without voters if other settings describe a cluster member. A
// broker that used ZooKeeper does not list its peers, so an ID other than 1 counts as evidence.
func (l *imageLoader) checkStandalone(id string) {
	var evidence []string
	if l.hasZooKeeper && id != "1" {
		evidence = append(evidence, l.label("zookeeper.connect")+" and a broker ID other than 1")
	}
	if l.properties["process.roles"] != "" {
		evidence = append(evidence, l.label("process.roles"))
	}
	if l.hasClusterID && l.properties["node.id"] != "" {
		evidence = append(evidence, "CLUSTER_ID")
	}
	for _, name := range sortedKeys(l.properties) {
		n, _ := strconv.Atoi(strings.TrimSpace(l.properties[name])) // validateAll reports the error.
		if n > 1 && strings.HasSuffix(name, ".replication.factor") {
			evidence = append(evidence, l.label(name))
		}
	}

	// ZooKeeper assigned the missing IDs, so several brokers can have identical settings.
	hasID := l.explicitValue("node.id")+l.explicitValue("broker.id") != ""
	mayHavePeers := l.hasZooKeeper && !hasID && !l.advertisesOnlyLoopback()

	switch {
	case len(evidence) > 0:
		l.addErrorf("the configuration has %s but no voters, so each broker would form its own cluster: %s",
			strings.Join(evidence, ", "), listVotersRemedy)
	case mayHavePeers:
		l.addErrorf("the configuration has %s but no broker ID, so each broker would form its own cluster: for a "+
			"single broker, set KAFKA_BROKER_ID=1. For several brokers, define one service per broker with its own "+
			"ID, and %s", l.label("zookeeper.connect"), listVotersRemedy)
	case l.hasZooKeeper:
		l.warnf("this is a one-node cluster, because Troupe does not use ZooKeeper to find other brokers. If you "+
			"run several brokers, %s", listVotersRemedy)
	}
}

// advertisesOnlyLoopback reports whether all advertised addresses are local. Brokers in other
// containers could not have reached such a broker.
func (l *imageLoader) advertisesOnlyLoopback() bool {
	advertised := splitList(l.explicitValue("advertised.listeners"))
	isRemote := func(listener string) bool {
		_, address, _ := strings.Cut(listener, "://")
		return !startup.IsLoopback(address)
	}
	return len(advertised) > 0 && !slices.ContainsFunc(advertised, isRemote)
}

// usesVoters reports whether the importer derived peers from controller.quorum.voters.
func (l *imageLoader) usesVoters() bool {
	return l.sources["peers"] == imageSource && l.properties["peers"] == ""
}

// isOnlyServer reports whether servers contains only this node's controller listener.
func (l *imageLoader) isOnlyServer(servers []string) bool {
	host, port, _ := splitAddress(servers[0])
	_, _, ownPort := l.controllerListener()
	isListed := strings.Contains(l.properties["listeners"]+l.properties["advertised.listeners"], "://"+host+":")
	isOwnHost := startup.IsLoopback(servers[0]) || host == l.Hostname || isListed
	return len(servers) == 1 && port == ownPort && isOwnHost
}

// controllerListener returns the first controller listener. port is 0 if the node has none.
func (l *imageLoader) controllerListener() (name, host string, port int) {
	for _, wanted := range splitList(l.properties["controller.listener.names"]) {
		for _, item := range splitList(l.properties["listeners"]) {
			if name, host, port, err := parseListener(item); err == nil && strings.EqualFold(name, wanted) {
				return name, host, port
			}
		}
	}
	return "", "", 0
}

// translateAdvertisedHost converts advertised.host.name, advertised.port and port, which Kafka 3.0
// removed, to listeners. As in Kafka, they have no effect beside advertised.listeners.
func (l *imageLoader) translateAdvertisedHost() {
	host := strings.TrimSpace(l.pending["advertised.host.name"])
	if host == "" || l.pending["advertised.listeners"] != "" {
		return
	}

	// For a Service named kafka, Kubernetes sets KAFKA_PORT to a URL.
	port := "9092"
	if _, err := strconv.Atoi(l.pending["port"]); err == nil {
		port = l.pending["port"]
		delete(l.pending, "port")
	}
	if l.pending["listeners"] == "" {
		l.pending["listeners"] = "PLAINTEXT://:" + port
	}

	address := net.JoinHostPort(host, cmp.Or(l.pending["advertised.port"], port))
	delete(l.pending, "advertised.port")
	delete(l.pending, "advertised.listeners") // It can be empty.
	l.replace("advertised.host.name", "advertised.listeners", "PLAINTEXT://"+address)
}

// completeListeners derives listeners and advertised.listeners from each other, as Kafka's images
// do. resolveListeners reports the malformed items.
func (l *imageLoader) completeListeners() {
	advertised := splitList(strings.ReplaceAll(l.values["advertised.listeners"], "://:", "://"+l.Hostname+":"))
	var names, wildcards []string
	for _, item := range advertised {
		if name, _, port, err := parseListener(item); err == nil {
			names = append(names, name)
			wildcards = append(wildcards, name+"://"+joinHostPort("", port))
		}
	}

	listeners := splitList(l.explicitValue("listeners"))
	if len(listeners) == 0 {
		l.values["listeners"] = cmp.Or(strings.Join(wildcards, ","), "PLAINTEXT://:9092")
	}

	for _, item := range listeners {
		name, host, port, err := parseListener(item)
		if err == nil && isWildcard(host) && !slices.Contains(names, name) {
			advertised = append(advertised, name+"://"+joinHostPort(l.Hostname, port))
		}
	}

	l.values["advertised.listeners"] = strings.Join(advertised, ",")
}

// assignEndpoints sets the defaults of the control, bulk and HTTP addresses. The controller
// listener becomes the control listener.
func (l *imageLoader) assignEndpoints() {
	l.setDefault("http.listen", imageHTTPAddress)

	name, host, port := l.controllerListener()
	if l.values["peers"]+l.values["join"] == "" {
		host = "127.0.0.1" // A single node accepts no remote peer connections.
		port = cmp.Or(port, l.maxClientPort()+1)
	} else {
		l.checkControllerSecurity(name)
	}

	if l.usesVoters() {
		l.addBulkPorts()
	} else if l.values["peers"] != "" {
		return // The node's entry in peers determines its ports.
	}

	if port != 0 {
		l.setDefault("control.listen", joinHostPort(host, port))
		l.setDefault("bulk.listen", joinHostPort(host, port+imageBulkOffset))
	}
}

func (l *imageLoader) maxClientPort() (highest int) {
	for _, item := range splitList(l.values["listeners"]) {
		_, _, port, _ := parseListener(item) // resolveListeners reports the error.
		highest = max(highest, port)
	}
	return highest
}

// addBulkPorts appends the bulk port to each voter in peers.
func (l *imageLoader) addBulkPorts() {
	voters := splitList(l.values["peers"])
	for i, voter := range voters {
		_, address, _ := strings.Cut(voter, "@")
		if _, port, err := splitAddress(address); err == nil { // resolvePeers reports the error.
			voters[i] = fmt.Sprintf("%s/%d", voter, port+imageBulkOffset)
		}
	}
	l.set("peers", strings.Join(voters, ","), l.label("controller.quorum.voters"))
}

// checkControllerSecurity prevents a secured controller listener from becoming an open peer
// listener. Without a controller listener, the first client listener determines the expected
// security.
func (l *imageLoader) checkControllerSecurity(listener string) {
	if listener == "" {
		listener, _, _ = strings.Cut(strings.TrimSpace(l.values["listeners"]), ":")
	}

	allowsInsecure := strings.EqualFold(l.values["security.insecure"], "true")
	if l.isSecured(listener) && l.values["peer.tls.certificate"] == "" && !allowsInsecure {
		l.addErrorf("listener %s uses TLS or SASL, but Troupe nodes authenticate each other with their own "+
			"certificates: set TROUPE_PEER_TLS_CERTIFICATE and TROUPE_PEER_TLS_CA (see troupe tls --help), or allow "+
			"unauthenticated peers with TROUPE_SECURITY_INSECURE=true", listener)
	}
}
