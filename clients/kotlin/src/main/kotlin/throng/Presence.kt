package throng

/** The typists and viewers of a channel. */
data class Audience(
    /** Up to three of the other users who are typing. */
    val typists: List<String>,
    /** The approximate number of other users who are typing, including [typists]. */
    val typing: Int,
    /** The approximate number of subscribed sessions; null while offline, and with an older server. */
    val viewers: Int?,
)

/** Whether a user has an open session. */
enum class OnlineState {
    ONLINE,
    OFFLINE,

    /** The user is not a member of the group, or the cluster cannot determine the state at present. */
    UNKNOWN,
}
