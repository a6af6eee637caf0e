//go:build helm && linux

package helm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
)

// Hosts 1 to maxPods run the pods. Load balancers are added after clientHost.
const (
	maxPods    = 4
	clientHost = maxPods + 1
)

type pod struct {
	Metadata objectMeta
	Spec     struct {
		NodeName, Subdomain string
		SecurityContext     struct{ RunAsUser, RunAsGroup uint32 }
		Containers          []container
		Volumes             []struct {
			Name      string
			ConfigMap *struct{ Name string }
			Secret    *struct{ SecretName string }
		}
	}
}

type container struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe probe
}

type probe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

type service struct {
	Metadata objectMeta
	Spec     struct {
		Type     string
		Selector map[string]string
		Ports    []struct {
			Port, NodePort int
			TargetPort     any
		}
	}
}

// sandbox is a network namespace with a root directory that, like the image, contains the binary.
type sandbox struct {
	host *hosts.Host
	root string
	env  []string
	user syscall.Credential
}

func (s *sandbox) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/troupe", args...)
	cmd.Dir, cmd.Env = "/", s.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: s.root, Credential: &s.user, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// run executes a troupe command, like kubectl exec.
func (s *sandbox) run(line string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var out []byte
	if err := s.host.Do(func() (err error) {
		out, err = s.command(ctx, strings.Fields(line)...).CombinedOutput()
		return err
	}); err != nil {
		return "", fmt.Errorf("troupe %s: %w: %s", line, err, out)
	}
	return string(out), nil
}

type runningPod struct {
	pod
	*sandbox
	cmd     *exec.Cmd
	running context.Context
}

// address returns the host and port of a named container port.
func (p *runningPod) address(port any) string {
	for _, c := range p.Spec.Containers[0].Ports {
		if c.Name == port {
			return fmt.Sprint(p.host.IP(), ":", c.ContainerPort)
		}
	}
	return ""
}

// kubernetes adds an emulated scheduler, kubelet and load balancer to the control plane.
type kubernetes struct {
	*controlPlane
	lab      *hosts.Lab
	pods     map[int]*runningPod // by ordinal
	starts   int                 // number of containers started
	external *sandbox            // can connect only to exposed Services
}

func startKubernetes(t *testing.T) *kubernetes {
	k := &kubernetes{
		controlPlane: startControlPlane(t), lab: hosts.New(t, hosts.Options{Hosts: clientHost}),
		pods: map[int]*runningPod{},
	}
	path, err := cluster.Binary()
	k.check(err)
	binary, err := os.ReadFile(path)
	k.check(err)
	k.check(os.WriteFile(filepath.Join(k.dir, "troupe"), binary, 0o755))
	firewall := map[hosts.Path]hosts.Link{}
	for i := range maxPods {
		firewall[hosts.Path{From: clientHost, To: i + 1}] = hosts.Link{Cut: true}
		k.check(k.request("POST", "/api/v1/nodes", object{"metadata": object{
			"name": fmt.Sprint("node-", i), "labels": object{"topology.kubernetes.io/zone": fmt.Sprint("zone-", i%3)},
		}}, nil))
	}
	k.lab.Network.Apply(firewall)
	k.external = k.newSandbox(clientHost)
	return k
}

// newSandbox reuses the host's root directory, which preserves a pod's data volume.
func (k *kubernetes) newSandbox(host int) *sandbox {
	s := &sandbox{host: k.lab.Host(host), root: filepath.Join(k.dir, fmt.Sprint("root-", host))}
	if os.Mkdir(s.root, 0o755) == nil {
		k.check(os.Link(filepath.Join(k.dir, "troupe"), filepath.Join(s.root, "troupe")))
	}
	return s
}

// awaitRollout runs the pods until the StatefulSet controller reports that all are updated and ready.
func (k *kubernetes) awaitRollout(replicas int) {
	k.t.Helper()
	k.eventually("rollout completes", func() (err error) {
		for _, p := range list[pod](k.controlPlane, coreAPI+"pods") {
			err = errors.Join(err, k.syncPod(p))
		}
		set := get[struct {
			Metadata struct{ Generation int }
			Status   struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas int }
		}](k.controlPlane, statefulSet)
		if s := set.Status; s.ObservedGeneration != set.Metadata.Generation ||
			s.Replicas != replicas || s.ReadyReplicas != replicas || s.UpdatedReplicas != replicas {
			err = errors.Join(err, fmt.Errorf("StatefulSet is %+v", set))
		}
		return err
	})
}

// probeClient has no credentials and, like the kubelet, does not verify certificates.
var probeClient = httpClient(&tls.Config{InsecureSkipVerify: true})

// syncPod advances a pod by one step. It returns nil if the pod is ready.
func (k *kubernetes) syncPod(p pod) error {
	id, err := strconv.Atoi(p.Metadata.Labels["apps.kubernetes.io/pod-index"])
	k.check(err)
	path, r := coreAPI+"pods/"+p.Metadata.Name, k.pods[id]
	switch {
	case p.Metadata.DeletionTimestamp != "":
		_ = r.cmd.Process.Signal(syscall.SIGTERM) // a decommissioned broker has already exited
		k.eventually("container exits", func() error {
			if r.running.Err() == nil {
				return errors.New("still running")
			}
			return nil
		})
		delete(k.pods, id)
		k.check(k.request("DELETE", path+"?gracePeriodSeconds=0", nil, nil))
	case p.Spec.NodeName == "":
		node := object{"kind": "Node", "name": fmt.Sprint("node-", id)}
		k.create(path+"/binding", p.Metadata.Name, object{"target": node})
	case r == nil:
		k.startPod(id, p)
	case r.running.Err() != nil && !r.cmd.ProcessState.Success():
		k.t.Fatalf("%s failed: %v", p.Metadata.Name, r.cmd.ProcessState)
	default:
		c, ready := p.Spec.Containers[0], "True"
		for _, probe := range []probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
			g := probe.HTTPGet
			if _, err = readResponse(probeClient.Get(g.Scheme + "://" + r.address(g.Port) + g.Path)); err != nil {
				ready = "False"
				break
			}
		}
		status := object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": ready}}}
		return errors.Join(err, k.request("PATCH", path+"/status", object{"status": status}, nil))
	}
	return errors.New(p.Metadata.Name + " is starting or stopping")
}

func (k *kubernetes) startPod(id int, p pod) {
	r, c := &runningPod{pod: p, sandbox: k.newSandbox(id + 1)}, p.Spec.Containers[0]
	r.user = syscall.Credential{Uid: p.Spec.SecurityContext.RunAsUser, Gid: p.Spec.SecurityContext.RunAsGroup}
	k.check(os.RemoveAll(filepath.Join(r.root, "etc")))
	dns := []byte("127.0.0.1 localhost\n")
	for i := range maxPods {
		dns = fmt.Appendf(dns, "%s orders-troupe-%d.%s.default.svc.cluster.local\n",
			k.lab.Host(i+1).IP(), i, p.Spec.Subdomain)
	}
	k.writeFiles(filepath.Join(r.root, "etc"), map[string][]byte{"hosts": dns})
	k.mountVolumes(r)
	fields := map[string]string{"metadata.name": p.Metadata.Name}
	for name, value := range p.Metadata.Labels {
		fields["metadata.labels['"+name+"']"] = value
	}
	r.env = []string{"HOME=/", "TROUPE_DATA_DIR=/var/lib/troupe"} // set by the runtime and the image
	for _, e := range c.Env {
		value := e.Value + fields[e.ValueFrom.FieldRef.FieldPath]
		r.env = append(r.env, e.Name+"="+value)
		for i := range c.Args {
			c.Args[i] = strings.ReplaceAll(c.Args[i], "$("+e.Name+")", value)
		}
	}
	r.cmd = r.command(context.Background(), c.Args...)
	r.running = k.startProcess(p.Metadata.Name, r.cmd, r.host.Do)
	k.pods[id] = r
	k.starts++
}

// mountVolumes populates the mount points. Only claims and emptyDir volumes are writable.
func (k *kubernetes) mountVolumes(r *runningPod) {
	dirs := map[string]string{}
	for _, m := range r.Spec.Containers[0].VolumeMounts {
		dirs[m.Name] = filepath.Join(r.root, m.MountPath)
	}
	for _, v := range r.Spec.Volumes {
		switch dir := dirs[v.Name]; {
		case v.Secret != nil:
			k.writeFiles(dir, k.secret(v.Secret.SecretName))
		case v.ConfigMap != nil:
			m := get[struct{ Data map[string]string }](k.controlPlane, coreAPI+"configmaps/"+v.ConfigMap.Name)
			for name, text := range m.Data {
				k.writeFiles(dir, map[string][]byte{name: []byte(text)})
			}
		default:
			k.writeFiles(dir, nil)
			k.check(os.Chown(dir, int(r.user.Uid), int(r.user.Gid)))
		}
	}
}

func matches(selector, labels map[string]string) bool {
	for name, value := range selector {
		if labels[name] != value {
			return false
		}
	}
	return true
}

// exposeServices starts a TCP proxy for each external Service, and publishes the names from their
// ExternalDNS annotations to the external client.
func (k *kubernetes) exposeServices() {
	var dns []byte
	for _, s := range list[service](k.controlPlane, coreAPI+"services") {
		if s.Spec.Type == "ClusterIP" {
			continue
		}
		host, port, target := k.lab.Add(k.t), s.Spec.Ports[0], ""
		for _, p := range k.pods {
			if matches(s.Spec.Selector, p.Metadata.Labels) {
				target = p.address(port.TargetPort)
			}
		}
		if s.Spec.Type == "NodePort" {
			port.Port = port.NodePort
		}
		var l net.Listener
		k.check(host.Do(func() (err error) {
			l, err = net.Listen("tcp4", fmt.Sprint(":", port.Port))
			return err
		}))
		k.t.Cleanup(func() { l.Close() })
		go proxy(l, target)
		dns = fmt.Appendln(dns, host.IP(), s.Metadata.Annotations["external-dns.alpha.kubernetes.io/hostname"])
	}
	k.writeFiles(filepath.Join(k.external.root, "etc"), map[string][]byte{"hosts": dns, "ca.crt": k.caPEM})
}

func proxy(l net.Listener, target string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		server, err := net.DialTimeout("tcp", target, timeout)
		if err != nil {
			client.Close()
			continue
		}
		go func() { _, _ = io.Copy(server, client); server.Close() }()
		go func() { _, _ = io.Copy(client, server); client.Close() }()
	}
}
