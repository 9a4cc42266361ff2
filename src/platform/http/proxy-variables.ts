// An agent of `node:http` reads the proxy variables more narrowly than `fetch` and other programs do. HTTP_PROXY does not
// apply to HTTPS, a domain in NO_PROXY does not cover its subdomains, and a SOCKS proxy is bypassed without a word. So
// this file chooses the proxy, and the agent only connects to it.
import type { AgentOptions } from 'node:http';

/** The `proxyEnv` of an agent for this URL, or undefined for a direct connection. Throws if the proxy is not supported. */
export function proxyVariablesFor(url: URL): AgentOptions['proxyEnv'] {
  // The global agent has the variables only with NODE_USE_ENV_PROXY=1 or --use-env-proxy.
  const env = (process.getBuiltinModule('node:http').globalAgent as { options?: AgentOptions }).options?.proxyEnv ?? {};
  const proxy =
    (url.protocol === 'https:' && (env.https_proxy ?? env.HTTPS_PROXY)) || (env.http_proxy ?? env.HTTP_PROXY);
  const exempt = env.no_proxy ?? env.NO_PROXY ?? '';
  if (!proxy || exempt.match(/[^,\s]+/g)?.some((entry) => covers(entry, url))) return undefined;
  const { protocol, href } = new URL(proxy);
  if (protocol === 'http:' || protocol === 'https:') return { HTTP_PROXY: href, HTTPS_PROXY: href, NO_PROXY: exempt };
  throw new Error(`a ${protocol}// proxy is not supported; name an HTTP proxy, or add ${url.hostname} to NO_PROXY`);
}

/** An entry is `*`, or a host or domain with an optional port. An IPv6 address may lack its brackets. */
function covers(entry: string, { protocol, hostname, port }: URL): boolean {
  const name = entry.toLowerCase().replace(/^\*?\./, '');
  const forms = [hostname, `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`];
  return name === '*' || forms.some((form) => form === name || form === `[${name}]` || form.endsWith(`.${name}`));
}
