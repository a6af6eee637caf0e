package config

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestKafkaImageVolumes(t *testing.T) {
	const data, logs, kraft = "/var/lib/kafka/data", "/tmp/kafka-logs", "/tmp/kraft-combined-logs"
	volume := func(dir string) string { return "2 1 8:1 /docker/volumes/v/_data " + dir + " rw - ext4 /dev/a rw\n" }
	anonymous := strings.Replace(volume(data), "/v/", "/"+strings.Repeat("0f", 32)+"/", 1)
	tmp, parent := volume("/tmp"), volume("/var/lib/kafka")
	const bitnami = "/bitnami/kafka/data"
	const hidden = "/var/lib/kafka would store no data"
	for name, test := range map[string]struct {
		mounts, logDirs, kafkaData, troupeData string
		wantDir, wantMessage                   string // The message is an error if wantDir is empty.
	}{
		"no volume":      {mounts: anonymous, wantDir: data},
		"exact":          {mounts: anonymous + volume(logs+"2") + volume(kraft), wantDir: kraft},
		"tmp":            {mounts: anonymous + tmp, wantDir: logs},
		"tmpfs":          {mounts: anonymous + "2 1 0:9 / /tmp rw - tmpfs tmpfs rw\n", wantDir: data},
		"tmp and data":   {mounts: volume(data) + tmp, wantDir: data, wantMessage: "/tmp stores no data"},
		"tmp added":      {mounts: anonymous + tmp, troupeData: data, wantDir: data, wantMessage: "/tmp stores no"},
		"Kafka in tmp":   {mounts: anonymous + tmp, kafkaData: kraft, wantMessage: kraft + " contains Kafka's"},
		"Kafka unused":   {mounts: volume(data) + tmp, kafkaData: logs, wantMessage: logs + " contains Kafka's"},
		"Kafka avoided":  {mounts: anonymous + tmp, kafkaData: logs, logDirs: "/tmp/new", wantDir: "/tmp/new"},
		"Kafka added":    {mounts: anonymous + tmp, kafkaData: kraft, troupeData: logs, wantDir: logs},
		"Bitnami":        {mounts: anonymous + volume("/bitnami/kafka"), wantDir: bitnami},
		"Bitnami's data": {mounts: volume(data) + volume("/bitnami"), kafkaData: bitnami, wantMessage: "Kafka's data"},
		"Bitnami in opt": {mounts: anonymous + volume("/opt"+bitnami), wantDir: data, wantMessage: "stores no data"},
		"wurstmeister":   {mounts: anonymous + volume("/kafka"), wantDir: data, wantMessage: "/kafka stores no data"},
		"parent":         {mounts: parent, wantDir: data},
		"parent and tmp": {mounts: parent + tmp, wantDir: data, wantMessage: "/tmp stores no data"},
		"hidden":         {mounts: parent + anonymous, wantMessage: hidden},
		"hidden and tmp": {mounts: parent + anonymous + tmp, wantMessage: hidden},
		"hidden setting": {mounts: parent + anonymous, logDirs: data + "/1", wantMessage: hidden},
		"hidden member":  {mounts: parent + anonymous, troupeData: data, wantDir: data, wantMessage: "stores no"},
		"sibling":        {mounts: parent + anonymous, logDirs: data + "2", wantDir: data + "2"},
		"other setting":  {mounts: volume(data), logDirs: "/a", wantDir: "/a", wantMessage: data + " stores no"},
	} {
		t.Run(name, func(t *testing.T) {
			root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte(volume("/") + test.mounts)}}
			if test.kafkaData != "" {
				root[test.kafkaData[1:]+"/meta.properties"] = &fstest.MapFile{}
			}
			s := Sources{
				Environ: []string{"KAFKA_LOG_DIRS=" + test.logDirs},
				Catalog: imageCatalog, KafkaImage: &KafkaImage{root, "box"},
			}
			s.Catalog.HasClusterState = func(dir string) bool { return dir == test.troupeData }
			r := newResolver(s)
			r.loadKafkaImage(s) // Load would also inspect this machine's directories.
			dir, message := r.values["data.dir"], strings.Join(r.warnings, "\n")
			if len(r.errs) > 0 {
				dir, message = "", fmt.Sprint(r.errs)
			}
			if dir != test.wantDir || !strings.Contains(message, test.wantMessage) ||
				test.wantMessage == "" && message != "" {
				t.Errorf("got %q and message %q, want %q and %q", dir, message, test.wantDir, test.wantMessage)
			}
		})
	}
}
