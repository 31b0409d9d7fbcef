// This file runs the clusters. Replace it with calls to your infrastructure.

package main

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1 "k8s.io/client-go/applyconfigurations/core/v1"
	rbacv1 "k8s.io/client-go/applyconfigurations/rbac/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// kubernetesVersion is the version that `allot up` serves.
const kubernetesVersion = "1.36.3"

type server struct {
	dir     string
	command *exec.Cmd
}

// startServer starts an API server on the Pod's address, and does not wait for it.
func startServer() (*server, error) {
	hostname, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	addresses, err := net.LookupHost(hostname)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "cluster-")
	if err != nil {
		return nil, err
	}
	command := exec.Command("allot", "up", "--data-dir", dir, "--listen", net.JoinHostPort(addresses[0], "0"))
	command.Stderr = os.Stderr
	if err := command.Start(); err != nil {
		_ = os.Remove(dir)
		return nil, err
	}
	return &server{dir: dir, command: command}, nil
}

// remove deletes the cluster and its data, unless it is already lost.
func (s *server) remove() error {
	if s == nil {
		return nil
	}
	// The process may have exited, and Wait reports the signal as an error.
	_ = s.command.Process.Kill()
	_ = s.command.Wait()
	return os.RemoveAll(s.dir)
}

func (s *server) probe(ctx context.Context) error {
	client, err := connect(s.kubeconfig())
	if err != nil {
		return err
	}
	return client.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error()
}

// adminKubeconfig returns a self-contained kubeconfig whose token expires.
func (s *server) adminKubeconfig(ctx context.Context, lifetime time.Duration) ([]byte, error) {
	const namespace, name = "kube-system", "platform-admin"
	client, err := connect(s.kubeconfig())
	if err != nil {
		return nil, err
	}
	accounts, options := client.CoreV1().ServiceAccounts(namespace), metav1.ApplyOptions{FieldManager: fieldManager}
	if _, err := accounts.Apply(ctx, corev1.ServiceAccount(name, namespace), options); err != nil {
		return nil, err
	}
	binding := rbacv1.ClusterRoleBinding(name).
		WithRoleRef(rbacv1.RoleRef().WithAPIGroup("rbac.authorization.k8s.io").WithKind("ClusterRole").WithName("cluster-admin")).
		WithSubjects(rbacv1.Subject().WithKind("ServiceAccount").WithNamespace(namespace).WithName(name))
	if _, err := client.RbacV1().ClusterRoleBindings().Apply(ctx, binding, options); err != nil {
		return nil, err
	}
	spec := authenticationv1.TokenRequestSpec{ExpirationSeconds: new(int64(lifetime.Seconds()))}
	token, err := accounts.CreateToken(ctx, name, &authenticationv1.TokenRequest{Spec: spec}, metav1.CreateOptions{})
	if err != nil {
		return nil, err
	}
	config, err := clientcmd.LoadFromFile(s.kubeconfig())
	if err != nil {
		return nil, err
	}
	for user := range config.AuthInfos {
		config.AuthInfos[user] = &api.AuthInfo{Token: token.Status.Token}
	}
	return clientcmd.Write(*config)
}

func (s *server) kubeconfig() string {
	return filepath.Join(s.dir, "kubeconfig")
}
