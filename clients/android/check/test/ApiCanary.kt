package throng.sample

import android.app.Application

/** An unguarded call of Android 9, which the API check must report. */
fun apiCanary(): String = Application.getProcessName()
