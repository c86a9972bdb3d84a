// A real OpenID provider. It signs with ES384, has an opaque `sub`, and names the client in the claim `service`.
// Arguments: the seconds that a token lasts. It prints its issuer once it listens.
const { generateKeyPairSync } = require("node:crypto");
const { createServer } = require("node:http");
const { Provider } = require("oidc-provider");

const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-384" });
const client = (id) => ({
  client_id: id,
  client_secret: "made-up",
  grant_types: ["client_credentials"],
  response_types: [],
  id_token_signed_response_alg: "ES384",
});
const services = { "0a1f": "shop", "5b7c": "mover", "9d2e": undefined };
const configuration = {
  clients: Object.keys(services).map(client),
  jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), alg: "ES384", use: "sig" }] },
  enabledJWA: { idTokenSigningAlgValues: ["ES384"] },
  ttl: { ClientCredentials: Number(process.argv[2]) },
  extraTokenClaims: (_, token) => ({ service: services[token.clientId] }),
  features: {
    devInteractions: { enabled: false },
    clientCredentials: { enabled: true },
    resourceIndicators: {
      defaultResource: () => "urn:example:log",
      getResourceServerInfo: () => ({
        scope: "",
        audience: "log",
        accessTokenFormat: "jwt",
        jwt: { sign: { alg: "ES384" } },
      }),
    },
  },
};

const server = createServer().listen(0, "127.0.0.1", () => {
  const issuer = `http://127.0.0.1:${server.address().port}`;
  server.on("request", new Provider(issuer, configuration).callback());
  console.log(`issuer ${issuer}`);
});
