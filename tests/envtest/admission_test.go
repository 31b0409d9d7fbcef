package widgets

import (
	"fmt"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

const (
	claims     = core + "persistentvolumeclaims"
	claimSpec  = `"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}}`
	containers = `"containers":[{"name":"c","image":"i"}]`
)

func TestDefaultStoragePlugins(t *testing.T) {
	_, admin := startWith(t, nil)
	admin.create("/apis/storage.k8s.io/v1/storageclasses", `{"provisioner":"p",
		"metadata":{"name":"fixed","annotations":{"storageclass.kubernetes.io/is-default-class":"true"}}}`, "")
	admin.create(claims, object("data", claimSpec), `kubernetes.io/pvc-protection.*"storageClassName":"fixed"`)
	admin.patch(claims+"/data/status", `{"status":{"phase":"Bound"}}`, "")
	admin.patch(claims+"/data", `{"spec":{"resources":{"requests":{"storage":"2Gi"}}}}`, "must support resize")
	volume := object("disk", `"accessModes":["ReadWriteOnce"],"capacity":{"storage":"1Gi"},"hostPath":{"path":"/a"}`)
	admin.create("/api/v1/persistentvolumes", volume, "kubernetes.io/pv-protection")
	admin.create("/apis/storage.k8s.io/v1/volumeattributesclasses",
		`{"metadata":{"name":"fast"},"driverName":"d","parameters":{"a":"b"}}`, "kubernetes.io/vac-protection")
}

func TestDefaultNodePlugins(t *testing.T) {
	_, admin := startWith(t, nil)
	const zone, resize = `"topology.kubernetes.io/zone":"a"`, core + "pods/placed/resize"
	requesting := func(list, cpu string) string {
		return fmt.Sprintf(`%q:[{"name":%q,"image":"i","resources":{"requests":{"cpu":%q}}}]`, list, list[:1], cpu)
	}
	admin.create(nodes, `{"metadata":{"name":"n","labels":{`+zone+`}},"status":{"capacity":{"cpu":"2"}}}`, "not-ready")
	spec := `"nodeName":"n",` + requesting("containers", "1") + "," + requesting("initContainers", "1")
	admin.create(core+"pods", object("placed", spec), zone)
	admin.create(core+"pods", object("pending", containers), `"tolerationSeconds":300`)
	admin.create(core+"pods/pending/binding", `{"metadata":{"name":"pending"},"target":{"kind":"Node","name":"n"}}`, "")
	admin.get(core+"pods/pending", zone)

	admin.patch(resize, object("placed", requesting("containers", "3")), "cpu, requested: 3000, allocatable: 2000$")
	admin.patch(resize, object("placed", requesting("containers", "2")), "")
	const feature = "InPlacePodVerticalScalingInitContainers"
	admin.patch(resize, object("placed", requesting("initContainers", "2")), "requires features "+feature)
	admin.patch(nodes+"/n/status", `{"status":{"declaredFeatures":["`+feature+`"]}}`, "")
	admin.patch(resize, object("placed", requesting("initContainers", "2")), "")
	admin.patch(nodes+"/n", `{"metadata":{"labels":{"kubernetes.io/os":"windows"}}}`, "")
	admin.patch(resize, object("placed", requesting("containers", "1")), "only supported on linux nodes")
}

func TestDisabledPlugins(t *testing.T) {
	_, admin := startWith(t, map[string]string{"disable-admission-plugins": "ServiceAccount,TaintNodesByCondition," +
		"DefaultTolerationSeconds,StorageObjectInUseProtection,MutatingAdmissionWebhook,ValidatingAdmissionWebhook"})
	for _, phase := range []string{"mutating", "validating"} {
		admin.create("/apis/admissionregistration.k8s.io/v1/"+phase+"webhookconfigurations", `{"metadata":{"name":"w"},
			"webhooks":[{"name":"w.example.com","sideEffects":"None","admissionReviewVersions":["v1"],
			"clientConfig":{"service":{"namespace":"default","name":"missing"}},
			"rules":[{"operations":["*"],"apiGroups":[""],"apiVersions":["*"],"resources":["pods"]}]}]}`, "")
	}
	admin.create(nodes, object("n", ""), `"spec":\{\}`)
	admin.create(core+"pods", object("p", containers+`,"tolerations":[{"key":"a"}]`), `"tolerations":\[\{"key":"a"\}\]`)
	admin.create(claims, `{"metadata":{"name":"c","finalizers":["a.io/b"]},"spec":{`+claimSpec+`}}`, `\["a.io/b"\]`)
}

func TestOwnerReferencesPermissionEnforcement(t *testing.T) {
	env, admin := startWith(t, map[string]string{"enable-admission-plugins": "OwnerReferencesPermissionEnforcement"})
	user, err := env.AddUser(envtest.User{Name: "alice"}, env.Config)
	must(t, err)
	alice := newRequests(t, user.Config())
	const maps, rbac = core + "configmaps", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/"
	grant := func(name, rule string) {
		admin.create(rbac+"roles", fmt.Sprintf(`{"metadata":{"name":%q},"rules":[{"apiGroups":[""],%s}]}`, name, rule), "")
		admin.create(rbac+"rolebindings", fmt.Sprintf(`{"metadata":{"name":%[1]q},"roleRef":{"kind":"Role","name":%[1]q},
			"subjects":[{"kind":"User","name":"alice"}]}`, name), "")
	}
	owned := func(name, kind, owner string, blocks bool) string {
		return fmt.Sprintf(`{"metadata":{"name":%q,"ownerReferences":[
			{"apiVersion":"v1","kind":%q,"name":%[3]q,"uid":%[3]q,"blockOwnerDeletion":%[4]t}]}}`, name, kind, owner, blocks)
	}
	const cannotFinalize = "refers to a resource you can't set finalizers on: , <nil>$"

	grant("write", `"resources":["configmaps"],"verbs":["create","patch"]`)
	alice.create(maps, owned("a", "Secret", "mine", false), "")
	alice.create(maps, owned("b", "Secret", "mine", true), cannotFinalize)
	alice.create(maps, owned("b", "Odd", "mine", true), `RESTMapping .*: no matches for kind "Odd" in version "v1"$`)
	admin.create(maps, owned("b", "Odd", "mine", true), "")
	alice.patch(maps+"/b", `{"data":{"k":"v"}}`, "")
	alice.patch(maps+"/a", `{"metadata":{"ownerReferences":null}}`, "cannot set an ownerRef on a resource you can't delete")

	grant("delete", `"resources":["configmaps"],"verbs":["delete"]`)
	alice.patch(maps+"/a", owned("a", "Secret", "mine", true), cannotFinalize)
	grant("finalize", `"resources":["*/finalizers"],"resourceNames":["mine"],"verbs":["update"]`)
	alice.patch(maps+"/a", owned("a", "Secret", "mine", true), "")
	alice.create(maps, owned("c", "Secret", "other", true), cannotFinalize)
	// A Role does not cover a cluster-scoped owner.
	alice.create(maps, owned("c", "Node", "mine", true), cannotFinalize)
}
