# For GKE Standard. Not run on it.
# VM hosts need --image-type=UBUNTU_CONTAINERD and --enable-nested-virtualization. Let the control plane reach TCP 10350.
# GKE picks the pods' range from 10.0.0.0/8: check that it does not overlap the guests' range, by default 10.92.0.0/14.
priorityClassQuota: true
