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

func TestKafkaImageRequiresExplicitClientAuthForBitnami(t *testing.T) {
	const (
		listener = "KAFKA_CFG_LISTENERS=SSL://:9092"
		remedy   = "set KAFKA_CFG_SSL_CLIENT_AUTH=required"
	)
	for name, test := range map[string]struct {
		environ   []string
		files     map[string]string
		wantError string
	}{
		"default":       {environ: []string{listener}, wantError: remedy},
		"empty setting": {environ: []string{listener, "KAFKA_CFG_SSL_CLIENT_AUTH="}, wantError: remedy},
		"mapped and only advertised": {
			environ: []string{
				"KAFKA_CFG_ADVERTISED_LISTENERS=A://a:9092", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SSL",
			},
			wantError: remedy,
		},
		"variables without Bitnami's prefix": {
			environ: []string{"KAFKA_LISTENERS=SSL://:9092", "ALLOW_PLAINTEXT_LISTENER=yes"}, wantError: remedy,
		},
		"keystore in Bitnami's directory": {
			environ:   []string{"KAFKA_LISTENERS=SSL://:9092", "KAFKA_SSL_KEYSTORE_LOCATION=/opt/bitnami/a.jks"},
			wantError: remedy,
		},

		"explicit setting":   {environ: []string{listener, "KAFKA_CFG_SSL_CLIENT_AUTH=none"}},
		"listener's setting": {environ: []string{listener, "KAFKA_CFG_LISTENER_NAME_SSL_SSL_CLIENT_AUTH=required"}},
		"SASL_SSL":           {environ: []string{"KAFKA_CFG_LISTENERS=SASL_SSL://:9092"}},
		"Apache's image":     {environ: []string{"KAFKA_LISTENERS=SSL://:9092"}},
		"file that replaces Bitnami's defaults": {
			environ: []string{listener}, files: map[string]string{bitnamiProperties: "listeners=SSL://:9092"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := loadImage(test.files, test.environ...)
			checkImageError(t, err, test.wantError)
		})
	}
}

func TestKafkaImageRejectsInitScripts(t *testing.T) {
	for file, wantError := range map[string]string{
		"docker-entrypoint-initdb.d/acls.sh":        "/docker-entrypoint-initdb.d/acls.sh would not run",
		"docker-entrypoint-initdb.d/nested/acls.sh": "nested/acls.sh would not run",
		"docker-entrypoint-initdb.d/.gitkeep":       "",
	} {
		_, err := loadImage(map[string]string{file: "echo hunter2"})
		checkImageError(t, err, wantError)
	}
}

func TestKafkaImageRejectsRevocationOptions(t *testing.T) {
	for _, variable := range []string{
		"KAFKA_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_HEAP_OPTS", "EXTRA_ARGS", "JAVA_TOOL_OPTIONS",
		"JDK_JAVA_OPTIONS", "_JAVA_OPTIONS",
	} {
		for options, wantError := range map[string]string{
			"-Da=hunter2 -Dcom.sun.net.ssl.checkRevocation=true": variable + " sets com.sun.net.ssl.checkRevocation",
			`-Dcom.sun.security.enableCRLDP="TRUE"`:              variable + " sets com.sun.security.enableCRLDP",
			"-Docsp.enable=true":                                 variable + " sets ocsp.enable",
			"-Xmx1g -Dcom.sun.net.ssl.checkRevocation=false":     "",
		} {
			_, err := loadImage(nil, variable+"="+options)
			checkImageError(t, err, wantError)
		}
	}
}

func TestKafkaImageRejectsJVMOptionsFile(t *testing.T) {
	const rejected = "JDK_JAVA_OPTIONS reads JVM options from a file"
	for options, wantError := range map[string]string{
		"@/options":                  rejected,
		`-Da=hunter2 "@/options"`:    rejected,
		"-XX:VMOptionsFile=/options": rejected,
		"-Downer=ops@example.com":    "",
	} {
		_, err := loadImage(nil, "JDK_JAVA_OPTIONS="+options)
		checkImageError(t, err, wantError)
	}
}

func TestKafkaImageWarnsAboutIgnoredJVMSecurityOptions(t *testing.T) {
	const jaas = "-Djava.security.auth.login.config=/jaas.conf"
	c, err := loadImage(nil, "EXTRA_ARGS="+jaas, "KAFKA_OPTS="+jaas, "JAVA_TOOL_OPTIONS=-Xmx1g")
	if err != nil {
		t.Fatal(err)
	}

	if len(c.Warnings) != 1 || !strings.HasSuffix(c.Warnings[0], "no effect: EXTRA_ARGS") {
		t.Errorf("got warnings %q, want one that names only EXTRA_ARGS", c.Warnings)
	}
}
