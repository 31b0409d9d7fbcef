package widgets

import (
	"net/netip"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// TestEnvironment checks the properties of envtest that test suites commonly rely on.
func TestEnvironment(t *testing.T) {
	env := &envtest.Environment{}
	env.ControlPlane.GetAPIServer().Configure().
		Set("service-cluster-ip-range", "10.96.0.0/28").
		Append("disable-admission-plugins", "Priority").
		Append("v", "2")
	c, ctx := start(t, env), t.Context()

	t.Run("Pods need no ServiceAccount", func(t *testing.T) {
		spec := corev1.PodSpec{PriorityClassName: "missing", Containers: []corev1.Container{{Name: "c", Image: "i"}}}
		pod := &corev1.Pod{ObjectMeta: named("pod"), Spec: spec}
		must(t, c.Create(ctx, pod))
		must(t, equal("the number of volumes", len(pod.Spec.Volumes), 0))
	})

	t.Run("bound Pods stay terminating", func(t *testing.T) {
		spec := corev1.PodSpec{NodeName: "node", Containers: []corev1.Container{{Name: "c", Image: "i"}}}
		pod := &corev1.Pod{ObjectMeta: named("bound"), Spec: spec}
		must(t, c.Create(ctx, pod))
		must(t, c.Delete(ctx, pod))
		must(t, c.Get(ctx, client.ObjectKeyFromObject(pod), pod))
		must(t, equal("the grace period", *pod.DeletionGracePeriodSeconds, 30))
		must(t, c.Delete(ctx, pod, client.GracePeriodSeconds(0)))
		rejected(t, c.Get(ctx, client.ObjectKeyFromObject(pod), pod), apierrors.IsNotFound)
	})

	t.Run("Services get addresses from the range", func(t *testing.T) {
		service := &corev1.Service{ObjectMeta: named("web"), Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}
		must(t, c.Create(ctx, service))
		inRange := netip.MustParsePrefix("10.96.0.0/28").Contains(netip.MustParseAddr(service.Spec.ClusterIP))
		must(t, equal(service.Spec.ClusterIP+" in range", inRange, true))
	})

	t.Run("namespaces stay terminating", func(t *testing.T) {
		namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "short-lived"}}
		must(t, c.Create(ctx, namespace))
		must(t, c.Delete(ctx, namespace))
		must(t, c.Get(ctx, client.ObjectKeyFromObject(namespace), namespace))
		must(t, equal("the phase", namespace.Status.Phase, corev1.NamespaceTerminating))
	})

	t.Run("other users need permissions", func(t *testing.T) {
		user, err := env.AddUser(envtest.User{Name: "alice"}, nil)
		must(t, err)
		alice, err := client.New(user.Config(), client.Options{})
		must(t, err)
		rejected(t, alice.List(ctx, &WidgetList{}), apierrors.IsForbidden)
	})

	t.Run("ServiceAccount tokens authenticate", func(t *testing.T) {
		// No controller has created this ServiceAccount.
		account, request := &corev1.ServiceAccount{ObjectMeta: named("default")}, &authenticationv1.TokenRequest{}
		must(t, c.Create(ctx, account))
		must(t, c.SubResource("token").Create(ctx, account, request))
		config := rest.AnonymousClientConfig(env.Config)
		config.BearerToken = request.Status.Token
		robot, err := client.New(config, client.Options{})
		must(t, err)
		review := &authenticationv1.SelfSubjectReview{}
		must(t, robot.Create(ctx, review))
		must(t, equal("the user", review.Status.UserInfo.Username, "system:serviceaccount:default:default"))
	})

	t.Run("CRDs can be uninstalled", func(t *testing.T) {
		must(t, c.Create(ctx, &Widget{ObjectMeta: named("one")}))
		must(t, envtest.UninstallCRDs(env.Config, env.CRDInstallOptions))
		eventually(t, func() error { return equal("uninstalled", apierrors.IsNotFound(c.List(ctx, &WidgetList{})), true) })
	})
}
