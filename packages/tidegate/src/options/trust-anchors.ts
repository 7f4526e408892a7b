// Lets a TLS server trust an intermediate authority without its root. The servers of Node ignore the option
// allowPartialTrustChain, but they read OpenSSL's format for a certificate that is trusted as it is.

const CERTIFICATE = /-----BEGIN CERTIFICATE-----([\w\s+/=]+)-----END CERTIFICATE-----/g;
/** In DER, a list of trusted uses with one entry: client authentication, 1.3.6.1.5.5.7.3.2. */
const FOR_CLIENTS = "\x30\x0c\x30\x0a\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02";

/** Returns the authorities of a PEM string, each as an end of the chains of clients. */
export function asTrustAnchors(ca: string): string {
  return ca.replace(CERTIFICATE, (_, base64: string) => {
    const lines = btoa(atob(base64) + FOR_CLIENTS).replace(/.{1,64}/g, "$&\n");
    return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`;
  });
}
