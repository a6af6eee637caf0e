package config

import (
	"strings"
	"testing"
	"testing/fstest"
)

// checkImageError checks that err contains want, or is nil if want is empty. It must never contain
// the password that the tests use.
func checkImageError(t *testing.T, err error, want string) {
	t.Helper()
	switch {
	case err == nil && want == "":
	case err == nil, want == "", !strings.Contains(err.Error(), want):
		t.Errorf("got error %v, want %q", err, want)
	case strings.Contains(err.Error(), "hunter2"):
		t.Errorf("got error %v, want no password", err)
	}
}

// selectFile returns the sources of kafka-server-start FILE.
func selectFile(t *testing.T, text string, environ ...string) Sources {
	t.Helper()
	return Sources{
		File: writeConfig(t, "server.properties", text), Environ: environ,
		Catalog: imageCatalog, KafkaImage: &KafkaImage{Root: fstest.MapFS{}, Hostname: "box"},
	}
}

func TestKafkaImageRejectsVariableThatContradictsFile(t *testing.T) {
	for name, test := range map[string]struct {
		file, variable string
		wantSetting    string // empty if the variable is accepted
	}{
		"ACL default": {
			file:        "allow.everyone.if.no.acl.found=false",
			variable:    "KAFKA_CFG_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true",
			wantSetting: "allow.everyone.if.no.acl.found",
		},
		"empty variable": {
			file:        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
			variable:    "KAFKA_AUTHORIZER_CLASS_NAME=",
			wantSetting: "authorizer.class.name",
		},
		"password": {
			file:        "ssl.key.password=hunter2a",
			variable:    "KAFKA_SSL_KEY_PASSWORD=hunter2b",
			wantSetting: "ssl.key.password",
		},
		"password that resembles a boolean": {
			file:        "ssl.key.password=true",
			variable:    "KAFKA_SSL_KEY_PASSWORD=TRUE",
			wantSetting: "ssl.key.password",
		},
		"listeners": {
			file:        securedProperties,
			variable:    "KAFKA_LISTENERS=PLAINTEXT://:9092",
			wantSetting: "listeners",
		},
		"advertised protocol without listeners": {
			file:        "advertised.listeners=SSL://a:9092",
			variable:    "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:9092",
			wantSetting: "advertised.listeners",
		},
		"controller listener": {
			file:        "listeners=SSL://:9092,C://:9093\ncontroller.listener.names=C",
			variable:    "KAFKA_CONTROLLER_LISTENER_NAMES=",
			wantSetting: "controller.listener.names",
		},
		"listener prefix": {
			file:        "listeners=SSL://:9092\nssl.client.auth=required",
			variable:    "KAFKA_LISTENER_NAME_SSL_SSL_CLIENT_AUTH=none",
			wantSetting: "ssl.client.auth",
		},
		"translated variable": {
			file:        "ssl.truststore.location=/strict.jks",
			variable:    "KAFKA_SSL_TRUSTSTORE_FILENAME=other.jks",
			wantSetting: "ssl.truststore.location",
		},

		"same value":        {file: "ssl.client.auth=required ", variable: "KAFKA_SSL_CLIENT_AUTH=required"},
		"reordered list":    {file: "listeners=A://:9092, B://:9093", variable: "KAFKA_LISTENERS=B://:9093,A://:9092"},
		"other setting":     {file: "num.partitions=2", variable: "KAFKA_NUM_PARTITIONS=3"},
		"Troupe's variable": {file: securedProperties, variable: "TROUPE_LISTENERS=PLAINTEXT://:9092"},
		"boolean in upper case": {
			file: "allow.everyone.if.no.acl.found=false", variable: "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=FALSE",
		},
		"advertised address": {
			file: "advertised.listeners=SSL://a:9092", variable: "KAFKA_ADVERTISED_LISTENERS=SSL://b:9092",
		},
		"placeholder for the variable": {
			file: "ssl.key.password=${env:KAFKA_SSL_KEY_PASSWORD}", variable: "KAFKA_SSL_KEY_PASSWORD=hunter2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			want := ""
			if variable, _, _ := strings.Cut(test.variable, "="); test.wantSetting != "" {
				want = variable + " contradicts the security setting " + test.wantSetting + " in "
			}

			for _, path := range propertiesFiles {
				_, err := loadImage(map[string]string{path: test.file}, test.variable)
				checkImageError(t, err, want)
			}

			_, err := Load(selectFile(t, test.file, test.variable))
			checkImageError(t, err, want)
		})
	}
}

func TestKafkaImageRejectsDifferentListenersInTwoVariables(t *testing.T) {
	_, err := loadImage(nil, "KAFKA_CFG_LISTENERS=SASL_SSL://:9092", "KAFKA_LISTENERS=PLAINTEXT://:9092")
	checkImageError(t, err, "have different values")

	_, err = loadImage(nil, "KAFKA_LISTENERS=SASL_SSL://:9092", "TROUPE_LISTENERS=PLAINTEXT://:9092")
	checkImageError(t, err, "")
}

func TestKafkaImageRejectsSecurityVariableThatKafkaWouldIgnore(t *testing.T) {
	const added = " adds a security setting to "
	for variable, wantError := range map[string]string{
		"KAFKA_CFG_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true":                     "NO_ACL_FOUND" + added,
		"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:PLAINTEXT": "PROTOCOL_MAP" + added,

		"KAFKA_CFG_NUM_PARTITIONS=3":                              "",
		"KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf": "",
	} {
		name, _, _ := strings.Cut(variable, "=")
		t.Run(name, func(t *testing.T) {
			_, err := loadImage(map[string]string{bitnamiProperties: securedProperties}, variable)
			checkImageError(t, err, wantError)

			_, err = Load(selectFile(t, securedProperties, variable))
			checkImageError(t, err, wantError)

			// Apache's image applies the variable.
			_, err = loadImage(map[string]string{mountedProperties: securedProperties}, variable)
			checkImageError(t, err, "")
		})
	}
}

func TestKafkaImageOverrideYieldsOnlyToTroupeSettings(t *testing.T) {
	const override, other = "SASL_SSL://:9094", "PLAINTEXT://:9092"
	for variable, want := range map[string]string{"KAFKA_LISTENERS": override, "TROUPE_LISTENERS": other} {
		sources := selectFile(t, securedProperties, variable+"="+other)
		sources.Overrides = []string{"listeners=" + override}

		c, err := Load(sources)
		if err != nil {
			t.Fatal(err)
		}

		if got := c.effective["listeners"]; got != want {
			t.Errorf("with %s: listeners = %q, want %q", variable, got, want)
		}
	}
}

func TestOverrideRejections(t *testing.T) {
	sources := selectFile(t, "")
	sources.Overrides = []string{"hunter2"}
	_, err := Load(sources)
	checkImageError(t, err, "flag --override: setting 1 of 1 is not name=value")

	_, err = Load(Sources{Overrides: []string{"ssl.client.auth=required"}})
	checkImageError(t, err, "requires --kafka-image")
}
