package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/google/licensecheck"
)

const troupeLicense = "Apache-2.0"

// writeBinarySBOM writes the modules that a binary contains, with their licenses, to document. The
// licenses come from the notices file, because the detector of cyclonedx-gomod misses some
// licenses, such as Badger's, and misidentifies others.
func writeBinarySBOM(binary, notices, document string) error {
	licenses, err := readModuleLicenses(notices)
	if err != nil {
		return err
	}

	err = runScript("cyclonedx-gomod", "bin", "-json", "-std", "-noserial", "-notimestamp", "-output", document, binary)
	if err != nil {
		return err
	}
	var bom cdx.BOM
	if err := readJSON(document, &bom); err != nil {
		return err
	}

	bom.Metadata.Component.Licenses = newLicenses(troupeLicense)
	for i, module := range *bom.Components {
		ids := licenses[module.Name]
		if len(ids) == 0 {
			return fmt.Errorf("%s has no recognized license for %s; replace the dependency", notices, module.Name)
		}
		(*bom.Components)[i].Licenses = newLicenses(ids...)
	}

	data, err := json.MarshalIndent(bom, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(document, data, 0o644)
}

// readModuleLicenses returns the SPDX identifiers of each module in the output of
// deploy/packages/generate-notices.sh. The standard library is the module "std".
func readModuleLicenses(notices string) (map[string][]string, error) {
	data, err := os.ReadFile(notices)
	if err != nil {
		return nil, err
	}

	licenses := map[string][]string{}
	for _, section := range strings.Split(string(data), "\n===== ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		module, _, _ := strings.Cut(heading, "@")
		if strings.HasPrefix(heading, "Go/") {
			module = "std"
		}

		for _, match := range licensecheck.Scan([]byte(text)).Match {
			if !slices.Contains(licenses[module], match.ID) {
				licenses[module] = append(licenses[module], match.ID)
			}
		}
	}
	return licenses, nil
}

// shellLicenses maps each Debian source package in the Kafka-compatible image to its SPDX license.
var shellLicenses = map[string]string{
	"bash":    "GPL-3.0-or-later",
	"busybox": "GPL-2.0-only",
	"glibc":   "LGPL-2.1-or-later",
}

var sourceFields = regexp.MustCompile(`(?ms)^Source: (\S+)$.*?^Version: (\S+)$`)

// writeShellSBOM lists the programs that the Kafka-compatible image adds to the binary. Scanners
// cannot find them in the image, because it has no package database.
func writeShellSBOM(version string, sources []file) error {
	var components []cdx.Component
	for _, source := range sources {
		if !strings.HasSuffix(source.name, ".dsc") {
			continue
		}
		component, err := parseSourcePackage(source)
		if err != nil {
			return err
		}
		components = append(components, component)
	}

	bom := cdx.NewBOM()
	bom.Components = &components
	bom.Metadata = &cdx.Metadata{Component: &cdx.Component{
		Type: cdx.ComponentTypeContainer, Name: registry + "troupe-kafka", Version: version,
		Licenses: newLicenses(troupeLicense),
	}}

	data, err := json.MarshalIndent(bom, "", "  ")
	if err != nil {
		return err
	}
	return writeArtifact("troupe-kafka_"+version+"_shell.cdx.json", data)
}

// parseSourcePackage returns the component that a Debian source control file describes.
func parseSourcePackage(control file) (cdx.Component, error) {
	fields := sourceFields.FindStringSubmatch(string(control.data))
	if fields == nil {
		return cdx.Component{}, fmt.Errorf("%s has no Source or Version field", control.name)
	}

	name, version := fields[1], fields[2]
	license, ok := shellLicenses[name]
	if !ok {
		return cdx.Component{}, fmt.Errorf("the license of %s is unknown; add it to shellLicenses", name)
	}

	return cdx.Component{
		Type: cdx.ComponentTypeLibrary, Name: name, Version: version, Licenses: newLicenses(license),
		PackageURL: "pkg:deb/debian/" + name + "@" + url.QueryEscape(version) + "?arch=source&distro=debian-12",
	}, nil
}

func newLicenses(ids ...string) *cdx.Licenses {
	var licenses cdx.Licenses
	for _, id := range ids {
		licenses = append(licenses, cdx.LicenseChoice{License: &cdx.License{ID: id}})
	}
	return &licenses
}
