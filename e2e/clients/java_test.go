//go:build clients

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// jvm runs what Maven Central has of Kafka: the Java client, and the tools that the distribution's
// scripts start.
type jvm struct {
	t       *testing.T
	java    string
	jars    string
	brokers string
}

func newJVM(t *testing.T, c brokers) jvm {
	t.Helper()
	return jvmFor(t, c.Seeds())
}

// jvmFor is a jvm with the jars of Kafka.
func jvmFor(t *testing.T, brokers []string) jvm {
	t.Helper()
	return jvmWith(t, "java", brokers)
}

// jvmWith installs the jars that testdata/NAME/pom.xml names, at its versions.
func jvmWith(t *testing.T, name string, brokers []string) jvm {
	t.Helper()
	const how = "a JDK of version 17 or later (Debian: apt-get install openjdk-17-jdk-headless)"
	java, recipe := tool(t, "java", how), source(t, name+"/pom.xml")
	pom, err := os.ReadFile(recipe)
	if err != nil {
		t.Fatal(err)
	}
	dir := installed(t, name, string(pom), func(dir string) {
		mvn := tool(t, "mvn", "apt-get install maven")
		run(t, exec.Command(mvn, "-q", "-B", "-f", recipe, "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory="+dir), "")
	})
	return jvm{t, java, filepath.Join(dir, "*"), strings.Join(brokers, ",")}
}

// compiled are the classes of a program in testdata.
func (j jvm) compiled(program string) (classes string) {
	j.t.Helper()
	classes = j.t.TempDir()
	javac := tool(j.t, "javac", "a JDK of version 17 or later (Debian: apt-get install openjdk-17-jdk-headless)")
	run(j.t, exec.Command(javac, "-cp", j.jars, "-d", classes, source(j.t, program)), "")
	return classes
}

// main is a Java program; more is in front of the jars on its class path.
func (j jvm) main(more, class string, args ...string) *exec.Cmd {
	options := []string{"-XX:TieredStopAtLevel=1", "-Xmx256m", "-Dlog4j2.configurationFile=" + source(j.t, "java/log4j2.xml"), "-cp", j.jars}
	if more != "" {
		options[len(options)-1] = more + string(filepath.ListSeparator) + j.jars
	}
	return exec.Command(j.java, append(append(options, class), args...)...)
}

// java is the client that defines what a client is.
func java(t *testing.T, c *cluster.Cluster) { keepsContract(t, c, javaClient(t, c)) }

// javaConsumerProtocol is the same with groups whose coordinator assigns the work (KIP-848), as
// Kafka's console tool shows them.
func javaConsumerProtocol(t *testing.T, c *cluster.Cluster) {
	keepsContract(t, c, javaClient(t, c).byConsumerProtocol())
	j := newJVM(t, c)
	j.says(t, j.tool(kafkaConsumerGroups, "--list", "--type", "consumer", "--state"), "group-of-java-consumer-protocol Consumer Empty")
	j.says(t, j.tool(kafkaConsumerGroups, "--describe", "--group", "group-of-java-consumer-protocol", "--state"), "uniform Empty 0")
}

func javaClient(t *testing.T, c brokers) client {
	t.Helper()
	j := newJVM(t, c)
	classes := j.compiled("java/Client.java")
	cl := program(c, func(args ...string) *exec.Cmd { return j.main(classes, "Client", args...) })
	cl.codecs = allCodecs
	return cl
}
