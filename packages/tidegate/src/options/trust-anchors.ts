// Lets a TLS server trust an intermediate authority without its root. The servers of Node ignore the option
// allowPartialTrustChain, but they read OpenSSL's format for a certificate that is trusted as it is.

const CERTIFICATE = /-----BEGIN CERTIFICATE-----([\w\s+/=]+)-----END CERTIFICATE-----/g;
/** In DER, a list of trusted uses with one entry: client authentication, 1.3.6.1.5.5.7.3.2. */
const FOR_CLIENTS = "\x30\x0c\x30\x0a\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02";

/** Marks each certificate of a PEM string as a trust anchor: a client's chain may end there, instead of at a root. */
export function asTrustAnchors(ca: string): string {
  return ca.replace(CERTIFICATE, (_, base64: string) => {
    // A trusted certificate is the certificate itself, followed by its trusted uses. PEM has lines of 64 characters.
    const trusted = btoa(atob(base64) + FOR_CLIENTS);
    const lines = trusted.replace(/.{1,64}/g, "$&\n");
    return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`;
  });
}
