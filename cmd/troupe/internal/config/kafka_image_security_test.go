package config

import (
	"strings"
	"testing"
	"testing/fstest"
)

const securedProperties = "listeners=SASL_PLAINTEXT://:9092"

func TestKafkaImageRejectsUnreadProperties(t *testing.T) {
	for _, dir := range []string{
		"etc/kafka", "etc/kafka/kraft", "etc/kafka/docker", "opt/kafka/config", "opt/kafka/config/kraft",
		"bitnami/kafka/config/kraft", "opt/bitnami/kafka/config/kraft", "opt/bitnami/kafka/conf", "custom",
	} {
		file := dir + "/server.properties"
		_, err := loadImage(map[string]string{file: securedProperties}, "KAFKA_MOUNTED_CONF_DIR=/custom")
		if err == nil || !strings.Contains(err.Error(), "/"+file+" would have no effect") {
			t.Errorf("%s: got error %v, want a rejection of the file", file, err)
		}
	}
}

func TestKafkaImageRejectsShadowedProperties(t *testing.T) {
	const shadowed = "bitnami/kafka/config/server.properties"
	files := map[string]string{mountedProperties: "broker.rack=a", shadowed: securedProperties}
	if _, err := loadImage(files); err == nil || !strings.Contains(err.Error(), shadowed) {
		t.Errorf("got error %v, want a rejection of %s", err, shadowed)
	}

	files[shadowed] = files[mountedProperties]
	if _, err := loadImage(files); err != nil {
		t.Errorf("a copy of the file in use was rejected: %v", err)
	}
}

func TestKafkaImageAcceptsOtherPropertiesBesideSelectedFile(t *testing.T) {
	file := writeConfig(t, "server.properties", "broker.rack=a")
	root := fstest.MapFS{"opt/kafka/config/kraft/server.properties": {Data: []byte(securedProperties)}}
	_, err := Load(Sources{
		File: file, Environ: []string{"KAFKA_CONF_FILE=" + file},
		Catalog: imageCatalog, KafkaImage: &KafkaImage{Root: root, Hostname: "box"},
	})
	if err != nil {
		t.Error(err)
	}
}

func TestKafkaImageRejectsSecurityRequests(t *testing.T) {
	const providers = "KAFKA_CONFLUENT_AUTHORIZER_ACCESS_RULE_PROVIDERS"
	const authorizer = " KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer"
	for environ, wantRejected := range map[string]bool{
		"KAFKA_CLIENT_PROTOCOL=sasl_ssl":                              true,
		"KAFKA_CLIENT_PROTOCOL=PLAINTEXT":                             false,
		"KAFKA_CLIENT_LISTENER_NAME=SASL_PLAINTEXT":                   true,
		"KAFKA_CLIENT_LISTENER_NAME=PLAINTEXT":                        false,
		"KAFKA_CLIENT_LISTENER_NAME=SSL KAFKA_LISTENERS=SSL://:9092":  false,
		"KAFKA_CONF_FILE=/secured.properties":                         true,
		"KAFKA_CONF_FILE=/opt/bitnami/kafka/config/server.properties": false,
		"KAFKA_CUSTOM_INIT_SCRIPT=hunter2":                            true,
		"CUSTOM_INIT_SCRIPT=hunter2":                                  true,
		"CUSTOM_INIT_SCRIPT=":                                         false,

		providers + "=ZK_ACL":                        true,
		providers + "=ZK_ACL,CONFLUENT" + authorizer: true,
		providers + "=ZK_ACL" + authorizer:           false,
		providers + "=":                              false,
	} {
		variable, _, _ := strings.Cut(environ, "=")
		_, err := loadImage(nil, strings.Fields(environ)...)

		switch {
		case (err != nil) != wantRejected:
			t.Errorf("%s: got error %v, want a rejection: %t", environ, err, wantRejected)
		case err == nil:
		case !strings.Contains(err.Error(), variable+" is not supported"), strings.Contains(err.Error(), "hunter2"):
			t.Errorf("%s: got error %v, want the variable's name without its value", environ, err)
		}
	}
}
