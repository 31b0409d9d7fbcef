package widgets

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/klog/v2/textlogger"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

const timeout = time.Minute

func TestMain(m *testing.M) {
	ctrl.SetLogger(textlogger.NewLogger(textlogger.NewConfig()))
	if err := AddToScheme(scheme.Scheme); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// start runs a control plane with the Widget CRD until the test ends, and returns an administrator's client.
func start(t *testing.T, env *envtest.Environment) client.Client {
	t.Helper()
	env.CRDDirectoryPaths = []string{"config/crd.yaml"}
	env.ErrorIfCRDPathMissing = true
	env.ControlPlaneStartTimeout = timeout
	env.CRDInstallOptions.MaxTime = timeout
	began := time.Now()
	_, err := env.Start()
	t.Cleanup(func() { must(t, env.Stop()) })
	must(t, err)
	t.Logf("envtest started in %v", time.Since(began))
	admin, err := client.New(env.Config, client.Options{})
	must(t, err)
	return admin
}

// runManager runs a manager until the test ends.
func runManager(t *testing.T, env *envtest.Environment, options ctrl.Options, setup func(ctrl.Manager) error) {
	t.Helper()
	options.Metrics = metrics.Options{BindAddress: "0"}
	options.Controller = config.Controller{SkipNameValidation: new(true)}
	mgr, err := ctrl.NewManager(env.Config, options)
	must(t, err)
	must(t, setup(mgr))
	stopped := make(chan error)
	go func() { stopped <- mgr.Start(t.Context()) }()
	t.Cleanup(func() { must(t, <-stopped) })
}

func named(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "default", Name: name}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until check returns no error.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	var last error
	err := wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, timeout, true, func(context.Context) (bool, error) {
		last = check()
		return last == nil, nil
	})
	must(t, errors.Join(err, last))
}

func equal[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s is %v, want %v", what, got, want)
	}
	return nil
}

// rejected fails the test unless err is of the expected class.
func rejected(t *testing.T, err error, is func(error) bool) {
	t.Helper()
	if !is(err) {
		t.Fatalf("unexpected result: %v", err)
	}
}
