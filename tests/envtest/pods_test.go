package widgets

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

func TestCacheShowsTerminatingPod(t *testing.T) {
	env := &envtest.Environment{}
	admin := start(t, env)
	var seen atomic.Bool
	runManager(t, env, ctrl.Options{}, func(mgr ctrl.Manager) error {
		observe := func(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
			var pod corev1.Pod
			err := mgr.GetClient().Get(ctx, request.NamespacedName, &pod)
			if err == nil && pod.DeletionTimestamp != nil {
				seen.Store(true)
			}
			return ctrl.Result{}, client.IgnoreNotFound(err)
		}
		return ctrl.NewControllerManagedBy(mgr).For(&corev1.Pod{}).Complete(reconcile.Func(observe))
	})
	// A busy controller can miss the state on kube-apiserver too, so the test repeats the deletion.
	attempts := 0
	eventually(t, func() error {
		attempts++
		spec := corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "none"}}}
		pod := &corev1.Pod{ObjectMeta: named(fmt.Sprint("pod-", attempts)), Spec: spec}
		must(t, admin.Create(t.Context(), pod))
		must(t, admin.Delete(t.Context(), pod))
		return equal("whether the controller saw a terminating Pod", seen.Load(), true)
	})
}
