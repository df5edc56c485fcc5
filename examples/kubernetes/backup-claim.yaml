# The volume for the backups of docs/operate/kubernetes.md. Give it a storage class that does not fail together with the servers' volumes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: weir-backup
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 2Gi}}
