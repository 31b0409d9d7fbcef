package faults

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// size is the number of replicas and of etcd members.
	size = 3
	// token authenticates the test as an administrator.
	token = "faults"
	// waitTimeout limits every wait. Only a defect reaches it.
	waitTimeout = 3 * time.Minute
)

// process is a child process that can be killed, paused and started again.
type process struct {
	t       *testing.T
	name    string
	url     string
	dir     string
	command []string
	running *exec.Cmd
}

func (p *process) start() {
	log, err := os.OpenFile(p.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(p.t, err)
	defer log.Close()
	command := exec.Command(p.command[0], p.command[1:]...)
	command.Dir, command.Stdout, command.Stderr = p.dir, log, log
	must(p.t, command.Start())
	p.running = command
}

func (p *process) kill() {
	if p.running != nil {
		// Both calls fail if the process has already exited.
		_ = p.running.Process.Kill()
		_ = p.running.Wait()
		p.running = nil
	}
}

func (p *process) pause()          { must(p.t, p.running.Process.Signal(syscall.SIGSTOP)) }
func (p *process) resume()         { must(p.t, p.running.Process.Signal(syscall.SIGCONT)) }
func (p *process) logFile() string { return filepath.Join(p.dir, p.name+".log") }

// cluster is three `allot apiserver` processes on three etcd members, all on loopback.
type cluster struct {
	t        *testing.T
	dir      string
	programs string
	roots    *x509.CertPool
	members  []*process
	replicas []*process
}

func startCluster(t *testing.T) *cluster {
	allot, programs := os.Getenv("ALLOT"), os.Getenv("ALLOTMENT_KUBERNETES")
	if allot == "" || programs == "" {
		t.Fatal("ALLOT and ALLOTMENT_KUBERNETES are not set; run `cargo xtask faults`")
	}
	c := &cluster{t: t, dir: t.TempDir(), programs: programs}
	t.Cleanup(c.stop)
	c.writeCredentials()
	ports := unusedPorts(3 * size)
	var clients, peers, initial []string
	for i := range size {
		clients = append(clients, fmt.Sprintf("https://127.0.0.1:%d", ports[i]))
		peers = append(peers, fmt.Sprintf("http://127.0.0.1:%d", ports[size+i]))
		initial = append(initial, fmt.Sprintf("etcd-%d=%s", i, peers[i]))
	}
	for i := range size {
		name := fmt.Sprintf("etcd-%d", i)
		c.members = append(c.members, c.launch(name, clients[i], filepath.Join(programs, "etcd"),
			"--name", name, "--initial-cluster", strings.Join(initial, ","),
			"--listen-client-urls", clients[i], "--advertise-client-urls", clients[i],
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--cert-file=tls.crt", "--key-file=tls.key", "--trusted-ca-file=ca.crt", "--client-cert-auth",
			"--quota-backend-bytes=8000000", "--log-level=warn"))
	}
	c.waitFor("etcd to become healthy", func() bool { return c.etcdctl("endpoint", "health") })
	for i := range size {
		port := ports[2*size+i]
		// Each replica starts on another member.
		servers := slices.Concat(clients[i:], clients[:i])
		c.replicas = append(c.replicas, c.launch(fmt.Sprintf("replica-%d", i), fmt.Sprintf("https://127.0.0.1:%d", port),
			allot, "apiserver", fmt.Sprintf("--secure-port=%d", port), "--etcd-servers", strings.Join(servers, ","),
			"--etcd-cafile=ca.crt", "--etcd-certfile=tls.crt", "--etcd-keyfile=tls.key",
			"--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", "--token-auth-file=tokens.csv",
			"--service-account-issuer=https://localhost", "--service-account-signing-key-file=tls.key"))
	}
	return c
}

func (c *cluster) launch(name, url string, command ...string) *process {
	p := &process{t: c.t, name: name, url: url, dir: c.dir, command: command}
	p.start()
	return p
}

// stop kills all processes, and prints the end of their logs if the test has failed.
func (c *cluster) stop() {
	for _, p := range slices.Concat(c.replicas, c.members) {
		p.kill()
		if log, err := os.ReadFile(p.logFile()); err == nil && c.t.Failed() {
			c.t.Logf("end of the log of %s:\n%s", p.name, log[max(0, len(log)-4000):])
		}
	}
}

func (c *cluster) waitFor(what string, condition func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(waitTimeout); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (c *cluster) etcdctlCommand(arguments ...string) *exec.Cmd {
	var urls []string
	for _, member := range c.members {
		urls = append(urls, member.url)
	}
	flags := []string{"--endpoints", strings.Join(urls, ","), "--cacert=ca.crt", "--cert=tls.crt", "--key=tls.key", "--command-timeout=30s"}
	command := exec.Command(filepath.Join(c.programs, "etcdctl"), append(flags, arguments...)...)
	command.Dir = c.dir
	return command
}

func (c *cluster) etcdctl(arguments ...string) bool {
	return c.etcdctlCommand(arguments...).Run() == nil
}

// status waits until all members respond, and returns the leader and its revision.
func (c *cluster) status() (leader *process, revision int64) {
	c.waitFor("etcd to have a leader", func() bool {
		var members []struct {
			Endpoint string
			Status   struct {
				Leader uint64
				Header struct {
					MemberID uint64 `json:"member_id"`
					Revision int64
				}
			}
		}
		output, err := c.etcdctlCommand("endpoint", "status", "--write-out=json").Output()
		if err != nil || json.Unmarshal(output, &members) != nil {
			return false
		}
		for _, member := range members {
			if member.Status.Leader == member.Status.Header.MemberID {
				leader = c.members[slices.IndexFunc(c.members, func(p *process) bool { return p.url == member.Endpoint })]
				revision = member.Status.Header.Revision
			}
		}
		return leader != nil
	})
	return leader, revision
}

// compact discards etcd's whole history.
func (c *cluster) compact() {
	c.waitFor("a compaction", func() bool {
		_, revision := c.status()
		// The error is "has been compacted" if an attempt that timed out succeeded and nothing was written since.
		_, err := c.etcdctlCommand("compact", "--physical", fmt.Sprint(revision)).Output()
		exit, failed := err.(*exec.ExitError)
		return err == nil || failed && strings.Contains(string(exit.Stderr), "has been compacted")
	})
}

// writeCredentials writes a token file, a CA, and one certificate for all servers and clients.
func (c *cluster) writeCredentials() {
	write := func(name string, data []byte) { must(c.t, os.WriteFile(filepath.Join(c.dir, name), data, 0o600)) }
	issue := func(name string, template, parent *x509.Certificate, key, parentKey *ecdsa.PrivateKey) *x509.Certificate {
		template.Subject.CommonName = name
		template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
		der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), parentKey)
		must(c.t, err)
		write(name+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		certificate, err := x509.ParseCertificate(der)
		must(c.t, err)
		return certificate
	}
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(c.t, err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(c.t, err)
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	ca := issue("ca", template, template, caKey, caKey)
	issue("tls", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}, ca, key, caKey)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	must(c.t, err)
	write("tls.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	write("tokens.csv", []byte(token+",admin,1,system:masters\n"))
	c.roots = x509.NewCertPool()
	c.roots.AddCert(ca)
}

// unusedPorts returns ports below the ephemeral range, which stay free while their process is down.
func unusedPorts(count int) (ports []int) {
	for len(ports) < count {
		port := 10_000 + mathrand.IntN(10_000)
		if listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			// Holding the port prevents choosing it twice.
			defer listener.Close()
			ports = append(ports, port)
		}
	}
	return ports
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
