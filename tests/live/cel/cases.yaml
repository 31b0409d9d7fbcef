# Expressions that the grammar does not generate, by their use. Both servers must give the same verdict.
Rule:
  - self.s.matches('^[\\p{L}\\p{N} ]{1,63}$')
  - self.pattern.matches('^\\p{L}{1,1000}$')
  - self.s.find('\\p{L}{1,30}') == 'héllo' && self.s.matches('\\p{L}{1,' + '253}')
  - jsonpatch.escapeKey('a') == 'a'
  - duration(self.i) > self.wait
  - int(dyn([])) == 0
  - self.absent in []
  - self.ints.existsOne(x, x == 1)
  - self.ints.all(__result__, true)
  - "'%d'.format(['a']) == ''"
  - "'%s'.format([self.embedded]) == ''"
  - "'%s'.format([[self.?i]]) == ''"
  - "'%f'.format([1]) == ''"
  - "'%b %o %X'.format([true, 8u, b'a']) == ''"
  - "[].sortBy(x, x) == []"
  - "type(self.i) in [int, string]"
  - self.unbounded.all(a, a.contains('a'))
  - self.unbounded.all(a, size(a) > 0 && size(a) < 9 && a != 'a')
  - self.unbounded.map(a, a).size() > 0
  - self.records.map(r, [r]).map(r, [r]).map(r, [r]).size() > 0
Cost:
  - type(self.port) == string && type(self.time) == google.protobuf.Timestamp
  - self.?s.optFlatMap(s, optional.of(s.size())).hasValue()
  - self.?embedded.optMap(e, isIP(e.kind)).hasValue()
  - isIP(self.?embedded.kind.orValue(''))
  - matches(self.s, 'abcdefgh') && !!self.b && --self.i == 1
  - lists.range(20).all(i, i >= 0) && 1 in [[1]].flatten(3)
  - lists.range(self.i).size() > 0
  - cidr(self.s).ip() == ip(self.s) && cidr(self.s).containsIP(ip(self.s)) && cidr(self.s).containsCIDR(self.s)
  - ip(self.s) != ip(self.s)
  - format.uri() == format.uuid() && semver(self.s) == semver(self.s) && url(self.s) == url(self.s) && isURL(self.s)
  - self.labels.transformMap(k, v, k != v, v).existsOne(k, v, k == v)
  - self.words.map(w, w != '', w + w).all(w, isIP(w))
  - self.groups.all(g, g.exists(a, a.k == 'a'))
  - self.nested.all(n, n.tags.all(t, n.count > 0))
  - self.wait == self.wait && self.day == self.day && self.a__dash__b__dot__c__slash__d == self.namespace
Transition:
  - self == oldSelf
  - self.set == oldSelf.set && self.groups[0] == oldSelf.groups[0]
  - oldSelf.words.all(w, w in self.words)
  - oldSelf.hasValue()
OptionalTransition:
  - self == oldSelf
  - oldSelf.i.value() < self.i
  - oldSelf.?absent.orValue('') == self.absent
  - oldSelf.optMap(old, old.words.all(w, w in self.words)).orValue(true)
Policy:
  - object.spec.b
  - variables.spec.b
  - variables.missing == 1
  - params == null
  - size([?object.spec.?i]) == 1
  - object.spec.?b.orValue(false)
  - request.?dryRun.orValue(false)
  - object.spec.s.matches('^\\p{L}{1,63}$')
  - jsonpatch.escapeKey('a') == 'a'
  - Object{} != null
PolicyMessage:
  - object.metadata.name
  - "'a' + object.metadata.name"
  - namespaceObject.metadata.labels['a']
  - namespaceObject.status.phase
  - request.userInfo.extra['a'][0]
  - variables.names[0]
  - object.?metadata.name.orValue('')
  - object.metadata.labels[?'a'].orValue('')
  - authorizer.path('/').check('get').reason()
MutationVariable:
  - object.spec
  - jsonpatch.escapeKey('a')
  - Object{}
JsonPatch:
  - "[]"
  - object.spec
  - "[{'op': 'remove', 'path': '/a'}]"
  - "[JSONPatch{op: 'remove', path: 1}]"
  - "[JSONPatch{op: 'add', path: '/' + jsonpatch.escapeKey('a/b'), value: Object.spec{a: 1}}]"
  - "object.spec.b ? [JSONPatch{op: 'remove', path: object.spec.s}] : []"
  - "(object.spec.b ? [] : [JSONPatch{op: 'remove', path: '/a'}]) + object.spec.words.map(w, JSONPatch{op: 'remove', path: w})"
  - "object.spec.words.transformList(i, w, [JSONPatch{op: 'remove', path: w}]).flatten().filter(p, p.path != '')"
ApplyConfiguration:
  - object
  - Object.spec{}
  - "Object{?spec: object[?'spec']}"
  - "{'spec': 1}"
  - "object.spec.b ? Object{spec: Object.spec{?i: object.spec.?i}} : Object{}"
