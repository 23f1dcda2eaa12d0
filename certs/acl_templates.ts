/**
 * The default ACL files, embedded so that the compiled executable contains them.
 * A test checks that they equal model.conf and policy.csv in this folder.
 */

/** The default Casbin model. */
export const MODEL_TEMPLATE =
  `# Casbin model: who (sub) may do what (act) to which log (obj).
# Actions are produce, consume, admin and create. In a policy "*" stands for everybody,
# every log or every action, and a log name may end in "*": "orders-*".
# A line "g, alice, writers" gives alice the permissions of the role "writers".

[request_definition]
r = sub, obj, act

[policy_definition]
p = sub, obj, act

[role_definition]
g = _, _

[policy_effect]
e = some(where (p.eft == allow))

[matchers]
m = (p.sub == "*" || g(r.sub, p.sub)) && keyMatch(r.obj, p.obj) && (p.act == "*" || r.act == p.act)
`;

/** The default policy, which allows only the subject "root". */
export const POLICY_TEMPLATE =
  `# p, subject (common name of the client certificate), log, action
# Anything that no rule allows is denied. Agents reload this file within a few seconds.
p, root, *, *
`;
