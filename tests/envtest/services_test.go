package widgets

import "testing"

const services = core + "services"

func service(name, spec string) string {
	return object(name, `"ports":[{"port":80}],`+spec)
}

func TestDualStackServices(t *testing.T) {
	_, admin := startWith(t, map[string]string{
		"service-cluster-ip-range": "10.96.0.0/24,fd00::/64",
		"service-node-port-range":  "8000-8099",
	})
	admin.get("/apis/networking.k8s.io/v1/servicecidrs/kubernetes", `\["10.96.0.0/24","fd00::/64"\]`)

	admin.create(services, service("fixed", `"ipFamilyPolicy":"RequireDualStack","clusterIP":"fd00::1"`), "")
	admin.get(services+"/fixed", `"clusterIPs":\["fd00::1","10.96.0.\d+"\].*"ipFamilies":\["IPv6","IPv4"\]`)
	admin.create(services, service("six", `"ipFamilies":["IPv6"]`), `"clusterIPs":\["fd00:[^,]+\]`)
	admin.create(services, service("both", `"ipFamilies":["IPv6","IPv4"]`), "when multiple IP families are specified")
	admin.create(services, service("outside", `"clusterIP":"fd01::1"`), "failed to allocate IP fd01::1")

	const single, dual = `"clusterIPs":\["10.96.0.\d+"\]`, `"clusterIPs":\["10.96.0.\d+","fd00:`
	admin.create(services, service("web", `"type":"NodePort"`), single)
	admin.get(services+"/web", `"nodePort":80\d\d\b`)
	admin.patch(services+"/web", `{"spec":{"ipFamilyPolicy":"PreferDualStack"}}`, dual)
	admin.patch(services+"/web", `{"spec":{"clusterIPs":null,"ipFamilies":null}}`, dual)
	admin.patch(services+"/web", `{"spec":{"ipFamilies":["IPv4"]}}`, "must be 'SingleStack' to release the secondary IP family")
	admin.patch(services+"/web", `{"spec":{"ipFamilyPolicy":"SingleStack"}}`, single)
}
