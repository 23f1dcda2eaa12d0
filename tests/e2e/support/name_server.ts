/** Runs dnsmasq in a network namespace as the DNS server of a test cluster. */
import { until } from "./process.ts";

/** The DNS records that a server publishes. */
export interface Records {
  /** Address records. A name may appear with several addresses. */
  readonly hosts: readonly (readonly [name: string, address: string])[];
}

/** Options for `NameServer.start()`. */
export interface NameServerOptions {
  readonly namespace: string;
  readonly host: string;
  /** The directory in which the hosts file is written. */
  readonly directory: string;
  /**
   * SRV records in the format of dnsmasq's `--srv-host`: "name,target,port".
   */
  readonly services?: readonly string[];
}

/** A running dnsmasq process. */
export class NameServer {
  readonly #child: Deno.ChildProcess;
  readonly #hosts: string;
  /** The IP address of the server, for use in /etc/resolv.conf. */
  readonly host: string;
  #log = "";
  readonly #reading: Promise<void>;

  private constructor(
    child: Deno.ChildProcess,
    { host, hosts }: { host: string; hosts: string },
  ) {
    this.#child = child;
    this.#hosts = hosts;
    this.host = host;
    this.#reading = this.#read();
  }

  /** Starts dnsmasq and waits until it has loaded its empty hosts file. */
  static async start(options: NameServerOptions): Promise<NameServer> {
    const { namespace, host, directory, services = [] } = options;
    const hosts = `${directory}/dns_hosts`;
    await Deno.writeTextFile(hosts, "");
    const child = new Deno.Command("ip", {
      args: [
        ...["netns", "exec", namespace, "dnsmasq", "--keep-in-foreground"],
        ...["--conf-file=/dev/null", "--pid-file", "--user=root"],
        ...["--no-resolv", "--no-hosts", `--addn-hosts=${hosts}`],
        ...["--log-facility=-", `--listen-address=${host}`],
        ...["--bind-interfaces", "--local=/local/", "--local=/default/"],
        ...services.map((service) => `--srv-host=${service}`),
      ],
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    const server = new NameServer(child, { host, hosts });
    await server.#untilRead(1);
    return server;
  }

  /** Replaces all address records and waits until dnsmasq has loaded them. */
  async publish({ hosts }: Records): Promise<void> {
    const lines = hosts.map(([name, address]) => `${address} ${name}\n`);
    await Deno.writeTextFile(this.#hosts, lines.join(""));
    const count = this.#readCount;
    this.#child.kill("SIGHUP");
    await this.#untilRead(count + 1);
  }

  /** Stops dnsmasq and waits for it to exit. */
  async stop(): Promise<void> {
    this.#child.kill("SIGTERM");
    await this.#child.status;
    await this.#reading;
  }

  /** The number of times that dnsmasq has loaded its hosts file. */
  get #readCount(): number {
    return this.#log.split(`read ${this.#hosts}`).length - 1;
  }

  async #untilRead(count: number): Promise<void> {
    await until(
      "dnsmasq has loaded its hosts file",
      () => this.#readCount >= count,
    );
  }

  async #read(): Promise<void> {
    const text = this.#child.stderr.pipeThrough(new TextDecoderStream());
    for await (const chunk of text) this.#log += chunk;
  }
}
