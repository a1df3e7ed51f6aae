package throng

import java.util.Base64

/** A device's address at a push service, for [Client.registerDevice]. Each `provider` is a name in the cluster's configuration. */
class PushAddress private constructor(
    internal val provider: String,
    internal val token: String,
    internal val p256dh: ByteArray = byteArrayOf(),
    internal val auth: ByteArray = byteArrayOf(),
) {
    /** The addresses that are more than a token. */
    companion object {
        /**
         * A Firebase installation id, in place of a registration token. It must come from `FirebaseMessagingService.onRegistered`:
         * FCM reports any other as unregistered, and the cluster then removes the device.
         */
        fun fcmInstallation(id: String, provider: String = "fcm"): PushAddress {
            requireField(id.isNotEmpty(), "the installation id is empty")
            return PushAddress(provider, "fid:$id")
        }

        /** A UnifiedPush endpoint, with its public key and authentication secret in base64url. */
        fun webPush(endpoint: String, p256dh: String, auth: String, provider: String = "webpush"): PushAddress =
            PushAddress(provider, endpoint, decoded("p256dh", p256dh), decoded("auth", auth))

        private fun decoded(name: String, key: String): ByteArray {
            val bytes = runCatching { Base64.getUrlDecoder().decode(key) }
            requireField(bytes.isSuccess, "$name is not base64url")
            return bytes.getOrThrow()
        }
    }
}
